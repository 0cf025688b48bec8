/** Short confirmations that disappear by themselves. */

import { html } from "../core/html.js";
import { Store, useStore } from "../core/store.js";
import { Icon } from "./icons.js";

const VISIBLE_MS = 6000;

const toastStore = new Store(/** @type {{message: string, isError: boolean}[]} */ ([]));

/**
 * @param {string} message
 * @param {boolean} [isError]
 */
export function toast(message, isError = false) {
  const entry = { message, isError };
  toastStore.set([...toastStore.value.slice(-2), entry]);
  setTimeout(() => toastStore.set(toastStore.value.filter((other) => other !== entry)), VISIBLE_MS);
}

export function Toasts() {
  return html`<div class="toasts" role="status">
    ${useStore(toastStore).map(
      ({ message, isError }) => html`<div class="toast ${isError ? "danger" : "ok"}">
        <${Icon} name=${isError ? "warning" : "ok"} /><span>${message}</span>
      </div>`,
    )}
  </div>`;
}
