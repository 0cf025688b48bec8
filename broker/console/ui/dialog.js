/** Modal dialogs. The browser's `dialog` element keeps the focus inside, and closes on Escape. */

import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { asError } from "../core/api.js";
import { sentence } from "../core/format.js";
import { html } from "../core/html.js";
import { refresh } from "../core/poll.js";
import { Store, useStore } from "../core/store.js";
import { Field, IconButton } from "./controls.js";
import { Icon } from "./icons.js";
import { Notice } from "./layout.js";
import { toast } from "./toasts.js";

/** @typedef {import("../core/html.js").Content} Content */

const dialogStore = new Store(/** @type {Content} */ (null));

/** @param {Content} dialog */
export function openDialog(dialog) {
  dialogStore.set(dialog);
}

export function closeDialog() {
  dialogStore.set(null);
}

/** Renders the dialog of {@link openDialog}. It is outside the page, so that polling does not affect it. */
export function DialogHost() {
  return useStore(dialogStore);
}

/**
 * A button that opens a dialog.
 * @param {{label: string, ariaLabel?: string, kind?: string, icon?: import("./icons.js").IconName, dialog: Content}} props
 */
export function DialogButton({ label, ariaLabel, kind, icon, dialog }) {
  return html`<button type="button" class=${kind} aria-label=${ariaLabel} onClick=${() => openDialog(dialog)}>
    ${icon && html`<${Icon} name=${icon} />`}${label}
  </button>`;
}

/** @param {{title: string, kind?: "wide" | "drawer", onClose?: () => void, children: Content}} props */
export function Dialog({ title, kind, onClose = closeDialog, children }) {
  const ref = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const id = useId();
  useLayoutEffect(() => {
    const [dialog, opener] = [ref.current, document.activeElement];
    dialog?.showModal();
    /** @type {HTMLElement | null | undefined} */ (dialog?.querySelector("input, select, textarea"))?.focus();
    // Removing the element does not return the focus, as closing it would.
    return () => queueMicrotask(() => opener instanceof HTMLElement && opener.focus());
  }, []);
  const onClick = (/** @type {MouseEvent} */ event) => kind === "drawer" && event.target === ref.current && onClose();
  // Escape causes `cancel` at once, but `close` only later, when another dialog may already have replaced this one.
  const onDismiss = (/** @type {Event} */ event) => event.target === ref.current && onClose();
  return html`<dialog ref=${ref} class=${kind} aria-labelledby=${id} onCancel=${onDismiss} onClose=${onDismiss} onClick=${onClick}>
    <div class="dialog-content">
      <header><h2 id=${id}>${title}</h2><${IconButton} label="Close" icon="close" onClick=${onClose} /></header>
      ${children}
    </div>
  </dialog>`;
}

/**
 * A dialog that submits a change. It stays open and shows the error if the change fails.
 * @param {object} props
 * @param {string} props.title
 * @param {string} props.action The label of the submit button.
 * @param {() => Promise<string>} props.onSubmit Makes the change and returns its confirmation.
 * @param {"wide"} [props.kind]
 * @param {boolean} [props.danger]
 * @param {boolean} [props.disabled]
 * @param {string} [props.confirmName] A name that the user must type first.
 * @param {Content} props.children
 */
export function FormDialog({ title, action, onSubmit, kind, danger, disabled, confirmName, children }) {
  const [status, setStatus] = useState(/** @type {{isBusy?: boolean, error?: Error}} */ ({}));
  const [typedName, setTypedName] = useState("");
  const canSubmit = !disabled && !status.isBusy && (confirmName === undefined || typedName === confirmName);
  const submit = async (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    if (!canSubmit) return;
    const dialog = dialogStore.value;
    setStatus({ isBusy: true });
    try {
      toast(await onSubmit());
      if (dialogStore.value === dialog) closeDialog();
    } catch (error) {
      if (dialogStore.value === dialog) setStatus({ error: asError(error) });
      else toast(sentence(asError(error).message), true);
    }
    // A failed change may have been applied in part.
    refresh();
  };
  return html`<${Dialog} title=${title} kind=${kind}>
    <form onSubmit=${submit}>
      <div class="dialog-body">
        ${children}
        ${confirmName !== undefined && html`<${Field} label=${html`Type <code class="literal">${confirmName}</code> to confirm`} value=${typedName} onValue=${setTypedName} />`}
        ${status.error && html`<${Notice} tone="danger">${sentence(status.error.message)}<//>`}
      </div>
      <footer>
        <button type="button" disabled=${status.isBusy} onClick=${closeDialog}>Cancel</button>
        <button type="submit" class=${danger ? "destructive" : "primary"} disabled=${!canSubmit}>${action}</button>
      </footer>
    </form>
  <//>`;
}
