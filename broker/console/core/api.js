/** The client of the broker's public HTTP API. */

import { ROOT } from "./router.js";
import { Store } from "./store.js";

const TIMEOUT_MS = 35_000;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|[-\d][-+.\deE]*/g;
const CREDENTIALS_KEY = "trimaran.authorization";

/** Whether the latest request reached the broker. */
export const reachableStore = new Store(true);

/** The latest rejection of the user's credentials. */
export const rejectionStore = new Store(/** @type {ApiError | null} */ (null));

export class ApiError extends Error {
  /**
   * @param {number} status The HTTP status, or 0 if there was no response.
   * @param {string} message
   * @param {string} [challenge] The `WWW-Authenticate` header.
   */
  constructor(status, message, challenge = "") {
    super(message);
    this.status = status;
    this.challenge = challenge;
  }
}

/**
 * Sets the `Authorization` header of later requests. It is kept until the tab is closed.
 * @param {string | null} header
 */
export function setCredentials(header) {
  if (header === null) sessionStorage.removeItem(CREDENTIALS_KEY);
  else sessionStorage.setItem(CREDENTIALS_KEY, header);
}

export function hasCredentials() {
  return sessionStorage.getItem(CREDENTIALS_KEY) !== null;
}

/**
 * A template tag that percent-encodes the interpolated values.
 * @param {TemplateStringsArray} literals
 * @param {...(string | number | bigint)} values
 */
export function path(literals, ...values) {
  return String.raw(literals, ...values.map((value) => encodeURIComponent(String(value))));
}

/**
 * Parses JSON. Integers that a number cannot hold exactly become bigints.
 * @param {string} text
 */
export function parseJson(text) {
  // A reviver is slow, and almost no response needs it.
  if (!/[:,[]-?\d{16,}[,\]}]/.test(text)) return JSON.parse(text);
  const wrapped = text.replace(STRING_OR_NUMBER, (token) =>
    /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `{"$bigint":"${token}"}` : token,
  );
  return JSON.parse(wrapped, (_name, value) => (value?.$bigint ? BigInt(value.$bigint) : value));
}

/** Valid JSON that {@link toJson} includes as it is written. */
export class RawJson {
  /** @param {string} text */
  constructor(text) {
    this.text = text;
  }
}

/**
 * Serialises JSON, with bigints as exact numbers.
 * @param {unknown} value
 * @returns {string}
 */
export function toJson(value) {
  if (typeof value === "bigint") return String(value);
  if (value instanceof RawJson) return value.text;
  if (Array.isArray(value)) return `[${value.map(toJson)}]`;
  if (value === null || typeof value !== "object") return JSON.stringify(value);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${toJson(field)}`)}}`;
}

/**
 * Sends a request and returns its parsed response, or null if that has no body.
 * @param {string} method
 * @param {string} url
 * @param {unknown} [body]
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 * @throws {ApiError}
 */
export async function request(method, url, body, signal) {
  // With this header, the broker's challenge does not open the browser's own login dialog.
  const headers = new Headers({ Accept: "application/json", "X-Requested-With": "trimaran-console" });
  const credentials = sessionStorage.getItem(CREDENTIALS_KEY);
  if (credentials) headers.set("Authorization", credentials);
  if (body !== undefined) headers.set("Content-Type", "application/json");
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  let response;
  let text;
  try {
    response = await fetch(ROOT + url, {
      method,
      headers,
      body: body === undefined ? undefined : toJson(body),
      cache: "no-store",
      signal: signal ? AbortSignal.any([signal, timeout]) : timeout,
    });
    text = await response.text();
  } catch (error) {
    if (signal?.aborted) throw error;
    if (reachableStore.value) reachableStore.set(false);
    throw new ApiError(0, `The broker at ${location.host} does not respond.`);
  }
  if (!reachableStore.value) reachableStore.set(true);
  if (response.ok) return text ? parseJson(text) : null;
  const error = new ApiError(
    response.status,
    errorMessage(response, text),
    response.headers.get("WWW-Authenticate") ?? "",
  );
  if (response.status === 401) rejectionStore.set(error);
  throw error;
}

/**
 * @param {Response} response
 * @param {string} text
 * @returns {string}
 */
function errorMessage(response, text) {
  const fallback = `The request failed with the status ${response.status}.`;
  try {
    return JSON.parse(text).message ?? fallback;
  } catch {
    // A proxy in front of the broker may respond with an HTML page.
    return fallback;
  }
}

/**
 * Converts a caught value into an error.
 * @param {unknown} caught
 */
export function asError(caught) {
  return caught instanceof Error ? caught : new Error(String(caught));
}
