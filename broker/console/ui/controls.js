/** Labelled form controls. */

import { useId, useState } from "preact/hooks";
import { html } from "../core/html.js";
import { query, setQuery } from "../core/router.js";
import { Icon } from "./icons.js";

/** @typedef {[value: string, label: string][]} Options */

/**
 * Holds the values of a form. `bind` returns the properties that connect a control to one of them.
 * @template {Record<string, string>} T
 * @param {T} initial
 */
export function useFields(initial) {
  const [values, setValues] = useState(initial);
  /** @param {keyof T} name */
  const bind = (name) => ({
    value: values[name],
    onValue: (/** @type {string} */ value) => setValues((current) => ({ ...current, [name]: value })),
  });
  return { values, bind };
}

/**
 * An input, a text area or, with `options`, a list. Other properties go to the control.
 * @param {{label: import("../core/html.js").Content, hint?: string, hideLabel?: boolean, options?: Options, multiline?: boolean,
 *   onValue: (value: string) => void}} props
 */
export function Field({ label, hint, hideLabel, options, multiline, onValue, ...attributes }) {
  const id = useId();
  const tag = options ? "select" : multiline ? "textarea" : "input";
  const onInput = (/** @type {{currentTarget: HTMLInputElement}} */ event) => onValue(event.currentTarget.value);
  return html`<div class="field">
    <label for=${id} class=${hideLabel ? "visually-hidden" : undefined}>${label}</label>
    <${tag} id=${id} aria-describedby=${hint ? `${id}-hint` : undefined} autocomplete="off" spellcheck=${false}
      onInput=${onInput} ...${attributes}>${options?.map(([value, text]) => html`<option value=${value}>${text}</option>`)}<//>
    ${hint && html`<small id="${id}-hint">${hint}</small>`}
  </div>`;
}

/** The properties of a field for a non-negative integer. A number input would round large ones. */
export const INTEGER = { inputmode: "numeric", pattern: "\\d{1,19}", title: "A whole number" };

/** @param {{label: string, options: Options, value: string, onValue: (value: string) => void}} props */
export function Segmented({ label, options, value, onValue }) {
  return html`<div class="segmented" role="group" aria-label=${label}>
    ${options.map(
      ([option, text]) =>
        html`<button type="button" aria-pressed=${option === value} onClick=${() => onValue(option)}>${text}</button>`,
    )}
  </div>`;
}

/**
 * A search box whose text is the query parameter `q`. The `/` key focuses it.
 * @param {{label: string}} props
 */
export function SearchBox({ label }) {
  const onInput = (/** @type {{currentTarget: HTMLInputElement}} */ event) =>
    setQuery({ q: event.currentTarget.value, page: null });
  return html`<div class="search-box">
    <${Icon} name="search" />
    <input type="search" aria-label=${label} placeholder=${label} value=${query().get("q") ?? ""} onInput=${onInput} />
    <kbd aria-hidden="true">/</kbd>
  </div>`;
}

/**
 * Returns the items whose text contains every word in the search box.
 * @template T
 * @param {T[]} items
 * @param {(item: T) => string} textOf
 */
export function searched(items, textOf) {
  const terms = (query().get("q") ?? "").toLowerCase().split(/\s+/).filter(Boolean);
  return items.filter((item) => terms.every((term) => textOf(item).toLowerCase().includes(term)));
}

/**
 * A checkbox whose state is a query parameter.
 * @param {{label: string, parameter: string}} props
 */
export function QueryToggle({ label, parameter }) {
  const isOn = query().has(parameter);
  return html`<label class="toggle">
    <input type="checkbox" checked=${isOn} onChange=${() => setQuery({ [parameter]: isOn ? null : "1", page: null })} />${label}
  </label>`;
}

/** @param {{label: string, icon: import("./icons.js").IconName, onClick: () => void}} props */
export function IconButton({ label, icon, onClick }) {
  return html`<button type="button" class="icon-button" aria-label=${label} title=${label} onClick=${onClick}>
    <${Icon} name=${icon} />
  </button>`;
}

/** @param {{label: string, text: string}} props */
export function CopyButton({ label, text }) {
  const [isCopied, setCopied] = useState(false);
  // Browsers offer the clipboard only over HTTPS and on localhost.
  if (!navigator.clipboard) return null;
  const copy = async () => {
    await navigator.clipboard.writeText(text);
    setCopied(true);
    setTimeout(() => setCopied(false), 1500);
  };
  return html`<${IconButton} label=${label} icon=${isCopied ? "ok" : "copy"} onClick=${copy} />`;
}
