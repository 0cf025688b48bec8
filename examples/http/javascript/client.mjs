// The functions that the other programs share.

import { setTimeout } from "node:timers/promises";

const SERVER = process.env.TRIMARAN_SERVER ?? "http://localhost:8082";

// `print` reports write errors. Without a listener, they would end the process before it can clean up.
process.stdout.on("error", () => {});

/**
 * Writes a line to the standard output. Unlike console.log, it waits for the write and throws if that fails.
 * @param {string} line
 */
export function print(line) {
  return new Promise((resolve, reject) => process.stdout.write(`${line}\n`, (error) => (error ? reject(error) : resolve())));
}

/**
 * Returns whether a failed request may succeed later. A proxy's error has no `retriable` field.
 * @param {number} status
 * @param {string} text
 * @returns {boolean}
 */
function isRetriable(status, text) {
  const byStatus = status >= 500 || [408, 429].includes(status);
  try {
    return JSON.parse(text).retriable ?? byStatus;
  } catch {
    return byStatus;
  }
}

/**
 * Repeats a request until it gets a final response. Throws unless that is a success or in `allow`.
 * @param {string} method
 * @param {string} path
 * @param {{body?: unknown, headers?: Record<string, string>, allow?: number[]}} options
 */
export async function call(method, path, { body, headers, allow = [] } = {}) {
  const data = typeof body === "string" ? body : JSON.stringify(body);
  const request = { method, body: data, headers: { "Content-Type": "application/json", ...headers } };
  for (let delay = 100; ; delay = Math.min(2 * delay, 5000)) {
    let response;
    let text;
    try {
      response = await fetch(SERVER + path, { ...request, signal: AbortSignal.timeout(40_000) });
      text = await response.text();
      if (!response.ok && !allow.includes(response.status) && isRetriable(response.status, text)) throw new Error(text);
    } catch (error) {
      console.error(`retrying ${method} ${path}: ${error}`);
      await setTimeout(delay);
      continue;
    }
    if (!response.ok && !allow.includes(response.status)) throw new Error(`${method} ${path}: ${text}`);
    return { status: response.status, body: JSON.parse(text || "null") };
  }
}
