/** Navigation without page loads. The URL holds the state of every view. */

import { Store } from "./store.js";

/** The path prefix under which a proxy serves the broker, or the empty string. */
export const ROOT = new URL(import.meta.url).pathname.replace(/^(.*)\/console\/assets\/.*/, "$1");
export const ICON = new URL("../icon.svg", import.meta.url).href;
const BASE = `${ROOT}/console/`;

// Browsers resolve the page's relative link again after each navigation.
document.querySelector("link[rel=icon]")?.setAttribute("href", ICON);

export const locationStore = new Store(new URL(location.href));

/**
 * Returns the console's URL for a path, whose segments may contain any characters.
 * @param {...(string | number)} segments
 */
export function href(...segments) {
  return BASE + segments.map(encodeURIComponent).join("/");
}

/**
 * The inverse of {@link href}.
 * @param {string} pathname
 */
export function pathSegments(pathname) {
  const segments = pathname.slice(BASE.length).split("/").filter(Boolean);
  try {
    return segments.map(decodeURIComponent);
  } catch {
    return segments;
  }
}

/**
 * @param {string | URL} url
 * @param {{replace?: boolean}} [options]
 */
export function navigate(url, { replace = false } = {}) {
  history[replace ? "replaceState" : "pushState"](null, "", url);
  locationStore.set(new URL(location.href));
}

/** Returns the query parameters of the current URL. */
export function query() {
  return locationStore.value.searchParams;
}

/** @typedef {Record<string, string | string[] | null>} QueryChanges An empty or null value removes the parameter. */

/**
 * Returns the current URL with changed query parameters.
 * @param {QueryChanges} changes
 */
export function withQuery(changes) {
  const url = new URL(locationStore.value);
  for (const [name, value] of Object.entries(changes)) {
    url.searchParams.delete(name);
    for (const item of [value].flat()) if (item) url.searchParams.append(name, item);
  }
  return url.pathname + url.search;
}

/**
 * Changes query parameters without adding to the browser's history.
 * @param {QueryChanges} changes
 */
export function setQuery(changes) {
  navigate(withQuery(changes), { replace: true });
}

addEventListener("popstate", () => locationStore.set(new URL(location.href)));

addEventListener("click", (event) => {
  const link = event.target instanceof Element ? event.target.closest("a") : null;
  const opensElsewhere = event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;
  if (!link || opensElsewhere || link.hash || !link.href.startsWith(location.origin + BASE)) return;
  event.preventDefault();
  navigate(link.href);
});
