/** The dialog that produces a record, either new or as an edited copy. */

import { useState } from "preact/hooks";
import { ApiError, RawJson, request } from "../core/api.js";
import { detectFormat, fromBase64, fromHex, isJson, toBase64, toHex, toText, toVisibleText } from "../core/bytes.js";
import { bytes } from "../core/format.js";
import { html } from "../core/html.js";
import { v3 } from "../core/session.js";
import { Field, IconButton, INTEGER, Segmented, useFields } from "../ui/controls.js";
import { FormDialog } from "../ui/dialog.js";
import { Icon } from "../ui/icons.js";

/** @typedef {import("../core/types.js").Field} StoredField */

/**
 * The input for a key, a value or a header's value. `original` is sent until the user edits it, because a text area
 * does not preserve line ends.
 * @typedef {{format: string, text: string, original?: StoredField, subject?: string}} Draft
 */

const EDITABLE_BYTES_MAX = 256 * 1024;
const EDITABLE_HEADERS_MAX = 100;

/** @type {import("../ui/controls.js").Options} */
const FORMATS = [
  ["json", "JSON"],
  ["text", "Text"],
  ["hex", "Hex"],
  ["null", "Null"],
];

/**
 * @param {StoredField | null} field
 * @returns {Draft}
 */
function draftOf(field) {
  if (field === null) return { format: "null", text: "" };
  if (field.size > EDITABLE_BYTES_MAX) return { format: "text", text: "", original: field };
  const data = fromBase64(field.base64);
  return { format: detectFormat(data), text: toText(data) ?? toHex(data), original: field };
}

/**
 * Returns the base64 of a draft. JSON is only checked, so its numbers stay as they are written.
 * @param {Draft} draft
 * @param {string} subject
 */
function encode({ format, text, original }, subject) {
  if (format === "null") return null;
  if (original) return original.base64;
  if (format === "json" && !isJson(text))
    throw new Error(`The ${subject} is not valid JSON. Correct it, or choose Text.`);
  const data = format === "hex" ? fromHex(text) : new TextEncoder().encode(text);
  if (data === null) throw new Error(`The ${subject} must be pairs of hexadecimal digits, such as 0a ff.`);
  return toBase64(data);
}

/**
 * Returns the key or the value of a produce request. With a schema, the broker encodes the JSON.
 * @param {Draft} draft
 * @param {string} noun
 */
function payload(draft, noun) {
  if (draft.format !== "schema") {
    const data = encode(draft, noun);
    return data === null ? undefined : { type: "BINARY", data };
  }
  if (!isJson(draft.text)) throw new Error(`The ${noun} is not valid JSON.`);
  return { subject: draft.subject?.trim() || undefined, data: new RawJson(draft.text) };
}

/**
 * Returns a draft with new text. Typing into a null field makes it text.
 * @param {Draft} draft
 * @param {string} text
 */
function edited({ format, subject }, text) {
  return { subject, format: format === "null" ? "text" : format, text };
}

/**
 * Returns a draft in another format. Bytes that have not been edited are converted, and typed text is kept.
 * @param {Draft} draft
 * @param {string} format
 * @returns {Draft}
 */
function reformatted(draft, format) {
  const { original } = draft;
  if (!original || original.size > EDITABLE_BYTES_MAX) return { ...draft, format };
  const data = fromBase64(((format === "schema" && original.decoded) || original).base64);
  return { original, format, text: format === "hex" ? toHex(data) : toVisibleText(data) };
}

/**
 * Returns the value and the placeholder of a draft's input.
 * @param {Draft} draft
 */
function shown({ format, text, original }) {
  if (format === "null") return { value: "", placeholder: "null" };
  const size = original?.size ?? 0;
  return {
    value: text,
    placeholder: size > EDITABLE_BYTES_MAX ? `The original ${bytes(size)}, unless you type here` : "",
  };
}

/** @param {{label: string, rows: number, draft: Draft, onDraft: (draft: Draft) => void}} props */
function DraftEditor({ label, rows, draft, onDraft }) {
  const onFormat = (/** @type {string} */ format) => onDraft(reformatted(draft, format));
  return html`<div class="stack">
    <div class="row spread">
      <h3>${label}</h3>
      <${Segmented} label="${label} format" options=${[...FORMATS, ["schema", "Schema"]]} value=${draft.format} onValue=${onFormat} />
    </div>
    <${Field} label=${label} hideLabel multiline rows=${rows} class="mono" ...${shown(draft)}
      onValue=${(/** @type {string} */ text) => onDraft(edited(draft, text))} />
    ${
      draft.format === "schema" &&
      html`<${Field} label="${label} subject" placeholder="The topic's subject" value=${draft.subject ?? ""}
      hint="The JSON is encoded with the subject's latest schema." onValue=${(/** @type {string} */ subject) => onDraft({ ...draft, subject })} />`
    }
  </div>`;
}

/** @typedef {{name: string, draft: Draft}} HeaderDraft */

/** @param {{headers: HeaderDraft[], onHeaders: (headers: HeaderDraft[]) => void}} props */
function HeadersEditor({ headers, onHeaders }) {
  const row = (/** @type {HeaderDraft} */ { name, draft }, /** @type {number} */ i) => {
    const change = (/** @type {Partial<HeaderDraft>} */ changes) =>
      onHeaders(headers.with(i, { name, draft, ...changes }));
    const label = `Header ${i + 1}`;
    return html`<div class="header-row">
      <${Field} label="${label} name" hideLabel placeholder="Name" value=${name}
        onValue=${(/** @type {string} */ name) => change({ name })} />
      <${Field} label="${label} value" hideLabel ...${shown(draft)}
        onValue=${(/** @type {string} */ text) => change({ draft: edited(draft, text) })} />
      <${Field} label="${label} format" hideLabel options=${FORMATS} value=${draft.format}
        onValue=${(/** @type {string} */ format) => change({ draft: reformatted(draft, format) })} />
      <${IconButton} label="Remove header ${i + 1}" icon="close" onClick=${() => onHeaders(headers.toSpliced(i, 1))} />
    </div>`;
  };
  const add = () => onHeaders([...headers, { name: "", draft: { format: "text", text: "" } }]);
  return html`<div class="stack">
    <div class="row spread">
      <h3>Headers</h3>
      <button type="button" class="quiet" disabled=${headers.length >= EDITABLE_HEADERS_MAX} onClick=${add}><${Icon} name="plus" />Add header</button>
    </div>
    ${headers.slice(0, EDITABLE_HEADERS_MAX).map(row)}
    ${headers.length > EDITABLE_HEADERS_MAX && html`<small>The other headers are sent unchanged.</small>`}
  </div>`;
}

/** @param {{topic: string, record?: import("../core/types.js").TopicRecord, onProduced?: () => void}} props */
export function ProduceDialog({ topic, record, onProduced }) {
  const { values, bind } = useFields({ topic, partition: String(record?.partition ?? "") });
  const [key, setKey] = useState(() => draftOf(record?.key ?? null));
  const [value, setValue] = useState(() => (record ? draftOf(record.value) : { format: "json", text: "" }));
  const [headers, setHeaders] = useState(() =>
    (record?.headers ?? []).map(({ name, value }) => ({ name, draft: draftOf(value) })),
  );
  const produce = async () => {
    const result = await request("POST", v3`/topics/${values.topic}/records?readable=true`, {
      partition_id: values.partition === "" ? undefined : BigInt(values.partition),
      key: payload(key, "key"),
      value: payload(value, "value"),
      headers: headers.map(({ name, draft }) => ({ name, value: encode(draft, `value of the header “${name}”`) })),
    });
    // This route reports a rejected record in a successful response.
    if (result.error_code !== 200) throw new ApiError(400, result.message);
    onProduced?.();
    return `Produced to partition ${result.partition_id} of ${values.topic} at offset ${result.offset}.`;
  };
  return html`<${FormDialog} title=${record ? "Edit and resend" : "Produce a record"} kind="wide" action="Produce" onSubmit=${produce}>
    <div class="field-row">
      <${Field} label="Topic" required ...${bind("topic")} />
      <${Field} label="Partition" placeholder="Chosen by the key" ...${INTEGER} ...${bind("partition")} />
    </div>
    <${DraftEditor} label="Key" rows=${1} draft=${key} onDraft=${setKey} />
    <${DraftEditor} label="Value" rows=${8} draft=${value} onDraft=${setValue} />
    <${HeadersEditor} headers=${headers} onHeaders=${setHeaders} />
  <//>`;
}
