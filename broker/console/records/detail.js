/** The drawer that shows one record. */

import { useEffect, useState } from "preact/hooks";
import { asError } from "../core/api.js";
import { fromBase64 } from "../core/bytes.js";
import { counted, sentence, timestamp } from "../core/format.js";
import { html } from "../core/html.js";
import { setQuery } from "../core/router.js";
import { Dialog, openDialog } from "../ui/dialog.js";
import { ErrorState, Skeleton } from "../ui/layout.js";
import { toast } from "../ui/toasts.js";
import { saveFile, wholeRecord } from "./export.js";
import { FieldView, preview } from "./fields.js";
import { ProduceDialog } from "./produce.js";
import { readRecord } from "./search.js";

/** @typedef {import("../core/types.js").TopicRecord} TopicRecord */

const SHOWN_BYTES_MAX = 64 * 1024;
const SHOWN_HEADERS_MAX = 100;

/** @param {{topic: string, record: TopicRecord, onProduced: () => void}} props */
function RecordView({ topic, record, onProduced }) {
  const withWholeRecord = (/** @type {(record: TopicRecord) => void} */ use) =>
    wholeRecord(topic, record).then(use, (error) => toast(sentence(asError(error).message), true));
  /**
   * @param {string} name
   * @param {(record: TopicRecord) => import("../core/types.js").Field | null} fieldOf
   */
  const download = (name, fieldOf) => () =>
    withWholeRecord((whole) =>
      saveFile(`${topic}-${record.partition}-${record.offset}-${name}.bin`, [fromBase64(fieldOf(whole)?.base64 ?? "")]),
    );
  const resend = () =>
    withWholeRecord((whole) => {
      setQuery({ record: null });
      openDialog(html`<${ProduceDialog} topic=${topic} record=${whole} onProduced=${onProduced} />`);
    });
  const [header, setHeader] = useState(/** @type {number | null} */ (null));
  const headerRow = (/** @type {TopicRecord["headers"][0]} */ { name, value }, /** @type {number} */ i) =>
    html`<dt><button type="button" class="link" aria-pressed=${header === i} onClick=${() => setHeader(header === i ? null : i)}>${name || "(no name)"}</button></dt>
      <dd>${preview(value)}</dd>`;
  const hiddenHeaders = record.headers.length + (record.omitted_headers ?? 0) - SHOWN_HEADERS_MAX;
  return html`<div class="row spread">
      <span><span class="muted">Timestamp</span> ${timestamp(record.timestamp)} <span class="muted">(${String(record.timestamp)})</span></span>
      <button type="button" onClick=${resend}>Edit and resend</button>
    </div>
    <${FieldView} label="Key" field=${record.key} onDownload=${download("key", (whole) => whole.key)} />
    <${FieldView} label="Value" field=${record.value} onDownload=${download("value", (whole) => whole.value)} />
    <section class="stack" aria-label="Headers">
      <div class="row"><h3>Headers</h3>${record.headers.length === 0 && html`<i class="muted">none</i>`}</div>
      ${record.headers.length > 0 && html`<dl class="facts">${record.headers.slice(0, SHOWN_HEADERS_MAX).map(headerRow)}</dl>`}
      ${hiddenHeaders > 0 && html`<small>A download of the list has the other ${counted(hiddenHeaders, "header")}.</small>`}
    </section>
    ${
      header !== null &&
      html`<${FieldView} key=${header} label="Header ${record.headers[header].name}" field=${record.headers[header].value}
        onDownload=${download("header", (whole) => whole.headers[header].value)} />`
    }`;
}

/** @param {{topic: string, partition: number, offset: bigint, onProduced: () => void}} props */
export function RecordDrawer({ topic, partition, offset, onProduced }) {
  const [{ data, error }, setResult] = useState(/** @type {import("../core/types.js").Resource<TopicRecord>} */ ({}));
  const load = () => {
    readRecord(topic, { partition, offset }, SHOWN_BYTES_MAX).then(
      (data) => setResult({ data }),
      (error) => setResult({ error: asError(error) }),
    );
  };
  useEffect(load, []);
  return html`<${Dialog} kind="drawer" title="Partition ${partition}, offset ${String(offset)}" onClose=${() => setQuery({ record: null })}>
    <div class="dialog-body">
      ${error && html`<${ErrorState} error=${error} onRetry=${load} />`}
      ${data && html`<${RecordView} topic=${topic} record=${data} onProduced=${onProduced} />`}
      ${!data && !error && html`<${Skeleton} />`}
    </div>
  <//>`;
}
