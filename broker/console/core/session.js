/** The user's identity: logging in, logging out, and the expiry of credentials. */

import { ApiError, asError, hasCredentials, path, rejectionStore, request, setCredentials } from "./api.js";
import { toBase64 } from "./bytes.js";
import { clearCache } from "./poll.js";
import { Store } from "./store.js";

/**
 * @typedef {{status: "ready", identity: import("./types.js").Identity, node: import("./types.js").NodeInfo}} Session
 * @typedef {Session
 *   | {status: "loading"}
 *   | {status: "unavailable", error: Error}
 *   | {status: "login-required", schemes: string[], hasExpired: boolean}} SessionState
 */

const RETRY_MS = 2000;

export const sessionStore = new Store(/** @type {SessionState} */ ({ status: "loading" }));

async function loadSession() {
  const [identity, node] = await Promise.all([request("GET", "/v1/whoami"), request("GET", "/v1/cluster")]);
  sessionStore.set({ status: "ready", identity, node });
}

/** Identifies the user by saved credentials or a client certificate, and retries until the broker responds. */
export async function restoreSession() {
  try {
    await loadSession();
  } catch (error) {
    if (error instanceof ApiError && error.status === 401) return;
    sessionStore.set({ status: "unavailable", error: asError(error) });
    setTimeout(restoreSession, RETRY_MS);
  }
}

/**
 * @param {{user: string, password: string} | {token: string}} credentials
 * @throws {ApiError} If the broker rejects the credentials.
 */
export async function logIn(credentials) {
  setCredentials(
    "token" in credentials
      ? `Bearer ${credentials.token.trim()}`
      : `Basic ${toBase64(new TextEncoder().encode(`${credentials.user}:${credentials.password}`))}`,
  );
  try {
    // A single request comes first, so that a wrong password counts as one failed login.
    await request("GET", "/v1/whoami");
    await loadSession();
  } catch (error) {
    setCredentials(null);
    throw error;
  }
}

/** Forgets the credentials. The reload discards everything that was loaded with them. */
export function logOut() {
  setCredentials(null);
  location.reload();
}

/** Returns the current session. Pages are only rendered while there is one. */
export function session() {
  return /** @type {Session} */ (sessionStore.value);
}

/**
 * Like `path`, for the routes of the v3 API under this cluster.
 * @param {TemplateStringsArray} literals
 * @param {...(string | number | bigint)} values
 */
export function v3(literals, ...values) {
  return path`/v3/clusters/${session().node.cluster_id}` + path(literals, ...values);
}

rejectionStore.subscribe((error) => {
  if (!error || sessionStore.value.status === "login-required") return;
  const hasExpired = hasCredentials();
  setCredentials(null);
  clearCache();
  const schemes = ["Basic", "Bearer"].filter((scheme) => error.challenge.includes(scheme));
  sessionStore.set({ status: "login-required", schemes, hasExpired });
});
