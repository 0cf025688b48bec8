/** One browser at a time drives a real cluster, which each file of tests starts for itself. */

import { defineConfig } from "@playwright/test";

export default defineConfig({
  testDir: "specs",
  workers: 1,
  forbidOnly: true,
  reporter: "list",
  // The limits are generous, because the nodes and the browser may share two busy cores.
  timeout: 180_000,
  expect: { timeout: 30_000 },
  use: {
    actionTimeout: 30_000,
    viewport: { width: 1360, height: 900 },
    timezoneId: "Asia/Kolkata",
    reducedMotion: "reduce",
    ignoreHTTPSErrors: true,
    screenshot: "only-on-failure",
    launchOptions: { executablePath: process.env.CHROMIUM, args: ["--disable-gpu"] },
  },
});
