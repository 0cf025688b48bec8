/** Keeps the responses of routes up to date while a component shows them and the tab is visible. */

import { useLayoutEffect, useState } from "preact/hooks";
import { ApiError, asError, request } from "./api.js";
import { Store } from "./store.js";

/**
 * The latest response, and the error of the latest request if that failed.
 * @template T
 * @typedef {{data?: T, error?: Error}} Resource
 */

const CACHED_RESPONSES_MAX = 50;

/** The latest responses by URL, so that a page that was open before appears at once. */
const cache = /** @type {Map<string, any>} */ (new Map());

/** Counts the calls of {@link refresh}. */
export const refreshStore = new Store(0);

export function clearCache() {
  cache.clear();
}

/** Requests everything on the page again, after a change. */
export function refresh() {
  refreshStore.set(refreshStore.value + 1);
}

/**
 * Resolves after a delay once the tab is visible, or as soon as the signal is aborted.
 * @param {number} milliseconds
 * @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
export function pause(milliseconds, signal) {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const finish = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", finish);
      document.removeEventListener("visibilitychange", finish);
      resolve();
    };
    const finishWhenVisible = () =>
      document.hidden ? document.addEventListener("visibilitychange", finish) : finish();
    const timer = setTimeout(finishWhenVisible, milliseconds);
    signal.addEventListener("abort", finish);
  });
}

/**
 * Polls a URL until the signal is aborted.
 * @param {string} url
 * @param {number} intervalMs
 * @param {AbortSignal} signal
 * @param {(error?: Error) => void} onResult
 */
async function poll(url, intervalMs, signal, onResult) {
  while (!signal.aborted) {
    const startedAt = performance.now();
    try {
      const data = await request("GET", url, undefined, signal);
      cache.delete(url);
      cache.set(url, data);
      if (cache.size > CACHED_RESPONSES_MAX) cache.delete([...cache.keys()][0]);
      onResult();
      if (intervalMs === Infinity) return;
    } catch (error) {
      if (signal.aborted) return;
      const isPermanent = error instanceof ApiError && [400, 401, 403, 404].includes(error.status);
      if (isPermanent) cache.delete(url);
      onResult(asError(error));
      // Repeating a forbidden request would fill the audit log.
      if (isPermanent) return;
    }
    // A slow route is polled less often, so that an open tab never keeps a broker busy.
    const backoffMs = Math.min(3 * (performance.now() - startedAt), 5000);
    await pause(Math.max(intervalMs === Infinity ? 2000 : intervalMs, backoffMs), signal);
  }
}

/**
 * @template T
 * @param {string | null} url Null requests nothing.
 * @param {number} [intervalMs] `Infinity` requests the URL once.
 * @param {unknown} [trigger] The URL is requested at once when this value changes.
 * @returns {Resource<T>}
 */
export function usePoll(url, intervalMs = 2000, trigger = undefined) {
  const [latest, setLatest] = useState(/** @type {{url?: string, error?: Error}} */ ({}));
  useLayoutEffect(() => {
    if (url === null) return;
    let controller = new AbortController();
    const restart = () => {
      controller.abort();
      controller = new AbortController();
      poll(url, intervalMs, controller.signal, (error) => setLatest({ url, error }));
    };
    restart();
    const unsubscribe = refreshStore.subscribe(restart);
    return () => {
      unsubscribe();
      controller.abort();
      // A response that is requested once is for review, so an earlier one must not appear in its place.
      if (intervalMs === Infinity) cache.delete(url);
    };
  }, [url, intervalMs, trigger]);
  if (url === null) return {};
  return { data: cache.get(url), error: latest.url === url ? latest.error : undefined };
}
