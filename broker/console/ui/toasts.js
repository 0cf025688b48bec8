/** A short confirmation or error that disappears by itself. */

import { html } from "../core/html.js";
import { Store, useStore } from "../core/store.js";
import { Icon } from "./icons.js";

const VISIBLE_MS = 6000;

const toastStore = new Store(/** @type {{message: string, isError: boolean} | null} */ (null));

/**
 * @param {string} message
 * @param {boolean} [isError]
 */
export function toast(message, isError = false) {
  const entry = { message, isError };
  toastStore.set(entry);
  setTimeout(() => toastStore.value === entry && toastStore.set(null), VISIBLE_MS);
}

export function Toasts() {
  const entry = useStore(toastStore);
  const [tone, icon] = entry?.isError ? ["danger", "warning"] : ["ok", "ok"];
  return html`<div class="toasts" role="status">
    ${entry && html`<div class="toast ${tone}"><${Icon} name=${icon} /><span>${entry.message}</span></div>`}
  </div>`;
}
