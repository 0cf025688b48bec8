/** Presents a key, a value or a header's value as JSON, text or hex, or decoded with its schema. */

import { useMemo, useState } from "preact/hooks";
import { detectFormat, fromBase64, hexDump, indentJson, toHex, toText, toVisibleText } from "../core/bytes.js";
import { bytes } from "../core/format.js";
import { html } from "../core/html.js";
import { SCHEMA_TYPES } from "../core/schemas.js";
import { CopyButton, IconButton, Segmented } from "../ui/controls.js";
import { Badge } from "../ui/layout.js";

/** @typedef {import("../core/types.js").Field} Field */

const PREVIEW_CHARACTERS = 240;
/** Longer JSON is indented without colours, because every token would be an element. */
const COLOURED_TOKENS_MAX = 5000;

/** @type {import("../ui/controls.js").Options} */
const FORMATS = [
  ["json", "JSON"],
  ["text", "Text"],
  ["hex", "Hex"],
];

/** @param {Field} field */
export function isTruncated({ size, base64 }) {
  const padding = base64.endsWith("==") ? 2 : Number(base64.endsWith("="));
  return (base64.length / 4) * 3 - padding < size;
}

/**
 * Returns the start of a field, for one line.
 * @param {Field | null} field
 */
export function preview(field) {
  if (field === null || (field.decoded ?? field).size === 0)
    return html`<i class="muted">${field ? "empty" : "null"}</i>`;
  const data = fromBase64((field.decoded ?? field).base64);
  if (!field.decoded && detectFormat(data, isTruncated(field)) === "hex") {
    return html`<code class="token-literal">${toHex(data.subarray(0, PREVIEW_CHARACTERS / 3))}</code>`;
  }
  return html`<code>${toVisibleText(data).slice(0, PREVIEW_CHARACTERS)}</code>`;
}

/**
 * Indents and colours JSON, which may be truncated.
 * @param {{text: string}} props
 */
export function JsonText({ text }) {
  const tokens = indentJson(text);
  if (tokens.length > COLOURED_TOKENS_MAX) return tokens.map((token) => token.text).join("");
  return tokens.map(({ kind, text }) => html`<span class="token-${kind}">${text}</span>`);
}

/**
 * @param {import("../core/bytes.js").Bytes} data
 * @param {string} format
 */
function present(data, format) {
  const text = format === "hex" ? hexDump(data) : toVisibleText(data);
  return format === "json" || format === "decoded" ? html`<${JsonText} text=${text} />` : text;
}

/** @param {{label: string, field: Field | null, onDownload: () => void}} props */
export function FieldView({ label, field, onDownload }) {
  const stored = useMemo(() => fromBase64(field?.base64 ?? ""), [field]);
  const detected = useMemo(() => detectFormat(stored, field !== null && isTruncated(field)), [stored]);
  const decoded = field?.decoded;
  const [format, setFormat] = useState(/** @type {string} */ (decoded ? "decoded" : detected));
  const shown = (format === "decoded" && decoded) || field;
  const data = useMemo(() => fromBase64(shown?.base64 ?? ""), [shown]);
  const isPartial = shown !== null && isTruncated(shown);
  const formats = [...(decoded ? [["decoded", "Decoded"]] : []), ...FORMATS.slice(detected === "json" ? 0 : 1)];
  const content = useMemo(() => present(data, format), [data, format]);
  const text = useMemo(() => (format === "hex" ? null : toText(data)) ?? toHex(data), [data, format]);
  if (field === null || (decoded ?? field).size === 0)
    return html`<div class="row"><h3>${label}</h3>${preview(field)}</div>`;
  return html`<section class="stack" aria-label=${label}>
    <div class="row spread">
      <div class="row">
        <h3>${label}</h3><span class="muted">${bytes(field.size)}</span>
        ${decoded && html`<${Badge} tone="info">${SCHEMA_TYPES[decoded.schema_type]}, id ${decoded.schema_id}<//>`}
      </div>
      <div class="row">
        <${Segmented} label="Format" options=${formats} value=${format} onValue=${setFormat} />
        ${!isPartial && html`<${CopyButton} label="Copy" text=${text} />`}
        <${IconButton} label="Download the bytes" icon="download" onClick=${onDownload} />
      </div>
    </div>
    <pre class="payload ${format}" tabindex="0">${content}</pre>
    ${isPartial && html`<small>These are the first ${bytes(data.length)}. The download has all stored bytes.</small>`}
  </section>`;
}
