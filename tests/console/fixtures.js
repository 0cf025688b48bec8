/** What the browser tests share. Every test fails on an error in the browser's console. */

import { readFileSync } from "node:fs";
import { test as base, expect } from "@playwright/test";
import axe from "axe-core";

export { expect };

export const test = base.extend({
  /** The failures that a test provokes, which the browser logs: HTTP statuses, or patterns of other messages. */
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  expectedFailures: ({}, use) => use([]),

  page: async ({ page, expectedFailures }, use) => {
    const errors = [];
    page.on("pageerror", (error) => errors.push(error.stack));
    page.on(
      "console",
      (message) => message.type() === "error" && errors.push(`${message.text()} ${message.location().url}`),
    );
    page.on("dialog", (dialog) => errors.push(`a script opened a dialog: ${dialog.message()}`));
    await use(page);
    const isExpected = (error) =>
      expectedFailures.some((failure) =>
        (failure instanceof RegExp ? failure : new RegExp(`status of ${failure} `)).test(error),
      );
    expect(errors.filter((error) => !isExpected(error))).toEqual([]);
  },
});

/**
 * Checks the current view with axe-core in both themes and on a phone, once it has loaded. With `SCREENSHOTS=DIR`, also saves it
 * under `name`.
 */
export async function review(page, name) {
  await expect(page.locator("[aria-busy=true]")).toHaveCount(0);
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({ colorScheme });
    const { violations } = await page.evaluate(() => window.axe.run({ preload: false, resultTypes: ["violations"] }));
    const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
    const findings = serious.flatMap(({ id, nodes }) =>
      nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`),
    );
    expect(findings, `${name}, ${colorScheme} theme`).toEqual([]);
    if (process.env.SCREENSHOTS)
      await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${colorScheme}.png` });
  }
  await checkOnPhone(page, name);
}

/** Checks that the page needs no horizontal scrolling on a phone, and that its navigation is in view. Tables may scroll. */
async function checkOnPhone(page, name) {
  const desktop = page.viewportSize();
  await page.setViewportSize({ width: 375, height: 740 });
  const findOverflow = () => {
    const parts = document.querySelectorAll("dialog[open], .sidebar nav a, main > *");
    const outside = [...parts].filter((part) => part.getBoundingClientRect().right > innerWidth + 1);
    const isWide = document.documentElement.scrollWidth > innerWidth;
    const spilling = [...document.querySelectorAll("main *")].filter(
      (part) => part.scrollWidth > part.clientWidth + 1 && getComputedStyle(part).overflowX === "visible",
    );
    const causes = [...outside, ...(isWide ? [document.body, ...spilling] : [])];
    return causes.map((part) => part.outerHTML.slice(0, 80));
  };
  await expect.poll(() => page.evaluate(findOverflow), { message: `${name} on a phone` }).toEqual([]);
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-phone.png` });
  await page.setViewportSize(desktop);
}

export const button = (scope, name) => scope.getByRole("button", { name, exact: true });
export const link = (scope, name) => scope.getByRole("link", { name, exact: true });
export const field = (scope, label) =>
  scope.getByLabel(label, { exact: true }).and(scope.locator("input, select, textarea"));
export const rows = (page, table) => page.getByRole("table", { name: table, exact: true }).locator("tbody tr");

/** Returns the cells of a table's column, counted from 1. */
export const column = (page, table, index) => rows(page, table).locator(`td:nth-child(${index})`);

/** Returns the value of one of the figures at the top of a page. */
export const stat = (page, label) => page.locator(`.stats dt:text-is("${label}") + dd`);

/** Fills the controls of the open dialog by their labels. */
export async function fill(page, values) {
  for (const [label, value] of Object.entries(values)) {
    const control = field(page.getByRole("dialog"), label);
    if (await control.evaluate((element) => element.tagName === "SELECT")) await control.selectOption({ label: value });
    else await control.fill(value);
  }
}

/** Submits the open dialog, and waits until the change has succeeded. */
export async function submit(page, values = {}) {
  await fill(page, values);
  await page.getByRole("dialog").locator("[type=submit]").click();
  await expect(page.getByRole("dialog")).toHaveText([]);
}

/** Clicks a control, and returns the content of the file that it downloads. */
export async function download(page, control) {
  const [file] = await Promise.all([page.waitForEvent("download"), control.click()]);
  return readFileSync(await file.path());
}
