/** The records tab of a topic: the list, the progress of its search, and its downloads. */

import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { asError } from "../core/api.js";
import { bytes, counted, integer, sentence, timestamp } from "../core/format.js";
import { html } from "../core/html.js";
import { navigate, query, withQuery } from "../core/router.js";
import { useStore } from "../core/store.js";
import { IconButton } from "../ui/controls.js";
import { DialogButton } from "../ui/dialog.js";
import { Icon } from "../ui/icons.js";
import { Badge, Card, Empty, ErrorState, isReportedByShell, Meter, Notice, Skeleton } from "../ui/layout.js";
import { toast } from "../ui/toasts.js";
import { ColumnsDialog, chosenColumns, fieldCells } from "./columns.js";
import { RecordDrawer } from "./detail.js";
import { downloadRecords } from "./export.js";
import { preview } from "./fields.js";
import { countOffsets, LiveTail, PagedSearch } from "./search.js";
import { budgetBytes, RecordsToolbar, SEARCH_PARAMETERS, searchOptions } from "./toolbar.js";

/** @typedef {import("../core/types.js").TopicRecord} TopicRecord */
/** @typedef {import("./search.js").SearchState} SearchState */
/** @typedef {{reader: PagedSearch | LiveTail, state: SearchState}} StatusProps */

/** @type {Record<SearchState["status"], string>} */
const STATUS_TEXTS = {
  running: "Searching…",
  paused: "Stopped.",
  "page-full": "",
  "budget-used": "The budget is used up.",
  complete: "",
  failed: "Incomplete.",
};

/** @param {{record: TopicRecord, columns: string[]}} props */
function RecordRow({ record, columns }) {
  const cells = useMemo(
    () => html`<td>${timestamp(record.timestamp)}</td>
      <td>${preview(record.key)}</td>
      ${columns.length > 0 ? fieldCells(record.value, columns) : html`<td>${preview(record.value)}</td>`}
      <td class="number muted">${bytes((record.key?.size ?? 0) + (record.value?.size ?? 0))}</td>`,
    [record, columns.join()],
  );
  const url = withQuery({ record: `${record.partition}:${record.offset}` });
  const onClick = (/** @type {{target: Element}} */ { target }) => {
    // The link navigates by itself, and selecting text must not open the record.
    if (!target.closest("a") && getSelection()?.isCollapsed) navigate(url);
  };
  return html`<tr onClick=${onClick}>
    <td class="number">${record.partition}</td>
    <td class="number"><a href=${url}>${String(record.offset)}</a></td>
    ${cells}
  </tr>`;
}

/** @param {{records: TopicRecord[]}} props */
function RecordTable({ records }) {
  const columns = chosenColumns();
  const headings = (columns.length > 0 ? columns : ["Value"]).map((name) => html`<th scope="col">${name}</th>`);
  return html`<div class="table-scroll">
    <table class="records" aria-label="Records">
      <thead><tr>
        <th scope="col" class="number">Partition</th><th scope="col" class="number">Offset</th><th scope="col">Timestamp</th>
        <th scope="col">Key</th>${headings}<th scope="col" class="number">Size</th>
      </tr></thead>
      <tbody>${records.map((record) => html`<${RecordRow} key="${record.partition}:${record.offset}" record=${record} columns=${columns} />`)}</tbody>
    </table>
  </div>`;
}

/** @param {StatusProps} props */
function SearchStatus({ reader, state }) {
  const { status, scanned, totalOffsets, matches, records } = state;
  const count = countOffsets(scanned);
  const isFiltered = reader.options.filters.length > 0;
  const found = isFiltered ? `${integer(matches)} ${matches === 1 ? "match" : "matches"}` : counted(matches, "record");
  const listed = matches > records.length ? `, of which the last ${integer(records.length)} are listed` : "";
  const extent =
    status === "complete" && count > 1n
      ? `all ${counted(count, "offset")}`
      : `${integer(count)} of ${counted(totalOffsets, "offset")}`;
  const range = (/** @type {import("../core/types.js").OffsetRange} */ { partition, start, end }) =>
    html`<li>Partition ${partition}: offsets ${String(start)} to ${String(BigInt(end) - 1n)}</li>`;
  return html`<div class="scan" role="group" aria-label="Progress" aria-busy=${status === "running"}>
    <div class="row spread">
      <details>
        <summary><strong>${STATUS_TEXTS[status]} ${found}${listed}.</strong> Scanned ${extent}${isFiltered && ` (${bytes(state.scannedBytes)})`}.</summary>
        <ul tabindex="0" aria-label="Scanned offsets">${scanned.map(range)}</ul>
      </details>
      ${status === "running" && isFiltered && html`<button type="button" onClick=${() => reader.stop()}>Stop</button>`}
      ${["paused", "budget-used", "failed"].includes(status) && html`<button type="button" onClick=${() => reader.run(budgetBytes())}>Resume</button>`}
    </div>
    ${isFiltered && status !== "complete" && html`<${Meter} label="Scanned" fraction=${Number(count) / (Number(totalOffsets) || 1)} />`}
  </div>`;
}

/** @param {StatusProps} props */
function TailStatus({ reader, state }) {
  const isRunning = state.status === "running";
  const [tone, label] = !isRunning ? ["neutral", "Paused"] : state.error ? ["warning", "Retrying"] : ["ok", "Live"];
  return html`<div class="scan" role="group" aria-label="Progress">
    <div class="row spread">
      <div class="row">
        <${Badge} tone=${tone}>${label}<//>
        <strong>${counted(state.matches, "record")} received.</strong>
        ${state.skipped > 0n && html`<span class="muted">Skipped ${counted(state.skipped, "offset")} to keep up.</span>`}
      </div>
      <button type="button" onClick=${() => (isRunning ? reader.stop() : reader.run(Infinity))}>${isRunning ? "Pause" : "Resume"}</button>
    </div>
  </div>`;
}

/** @param {StatusProps} props */
function NoRecords({ reader, state }) {
  if (!state.hasResponse && state.status === "running") return html`<${Skeleton} />`;
  if (reader instanceof LiveTail) {
    return html`<${Empty} icon="overview" title="Waiting for records" text="New records appear here as they arrive." />`;
  }
  if (state.status === "running") return html`<${Skeleton} />`;
  if (state.status !== "complete")
    return html`<${Empty} icon="search" title="Nothing found so far" text="Resume to scan the rest." />`;
  if (reader.options.filters.length > 0)
    return html`<${Empty} icon="search" title="No record matches" text="The search is case-sensitive." />`;
  return html`<${Empty} icon="topics" title="No records here" text="Produce a record, or choose Live to wait for one." />`;
}

/** @param {{reader: PagedSearch | LiveTail}} props */
function Results({ reader }) {
  const state = useStore(reader.store);
  const { records, error, partitionErrors } = state;
  if (error && state.status === "failed" && !state.hasResponse) {
    return html`<${ErrorState} error=${error} onRetry=${() => reader.run(budgetBytes())} />`;
  }
  const [firstError] = partitionErrors;
  const canLoadMore =
    reader instanceof PagedSearch && records.length > 0 && ["page-full", "running"].includes(state.status);
  return html`<${reader instanceof LiveTail ? TailStatus : SearchStatus} reader=${reader} state=${state} />
    ${error && !isReportedByShell(error) && html`<${Notice} tone="warning">${sentence(error.message)}<//>`}
    ${
      firstError &&
      html`<${Notice} tone="warning">${counted(partitionErrors.length, "partition")} could not be read. Partition ${firstError.partition}: ${firstError.message}<//>`
    }
    ${records.length > 0 ? html`<${RecordTable} records=${records} />` : html`<${NoRecords} reader=${reader} state=${state} />`}
    ${
      canLoadMore &&
      html`<div class="card-footer">
        <button type="button" onClick=${() => state.status === "page-full" && reader.run(budgetBytes())}>Load more</button>
      </div>`
    }`;
}

/** @param {{topic: string, reader: PagedSearch | LiveTail}} props */
function Downloads({ topic, reader }) {
  const { records } = useStore(reader.store);
  const [isBusy, setBusy] = useState(false);
  const button = (/** @type {string} */ label, /** @type {"ndjson" | "csv"} */ format) => {
    const download = async () => {
      setBusy(true);
      try {
        const missing = await downloadRecords(topic, records, format);
        if (missing > 0) toast(`The download lacks ${counted(missing, "record")} that the topic no longer has.`, true);
      } catch (error) {
        toast(sentence(asError(error).message), true);
      }
      setBusy(false);
    };
    return html`<button type="button" aria-label="Download as ${label}" disabled=${isBusy || records.length === 0} onClick=${download}>
      <${Icon} name="download" />${label}
    </button>`;
  };
  return html`${button("JSON", "ndjson")}${button("CSV", "csv")}`;
}

/** @param {{topic: string, partitionCount: number, revision: number, onChange: () => void}} props A new `revision` reloads the list. */
export function RecordBrowser({ topic, partitionCount, revision, onChange }) {
  const isLive = query().get("start") === "live";
  const definition =
    JSON.stringify(SEARCH_PARAMETERS.map((name) => query().getAll(name))) + (chosenColumns().length > 0);
  const reader = useMemo(() => {
    try {
      return new (isLive ? LiveTail : PagedSearch)(topic, searchOptions(partitionCount));
    } catch (error) {
      return asError(error);
    }
  }, [definition, isLive ? 0 : revision, isLive ? 0 : partitionCount]);
  useLayoutEffect(() => {
    if (reader instanceof Error) return;
    reader.run(budgetBytes());
    return () => reader.stop();
  }, [reader]);
  const selected = /^(\d{1,9}):(\d{1,19})$/.exec(query().get("record") ?? "");
  const actions =
    !(reader instanceof Error) &&
    html`${!isLive && html`<${IconButton} label="Reload" icon="refresh" onClick=${onChange} />`}
      <${DialogButton} label="Columns" dialog=${html`<${ColumnsDialog} />`} /><${Downloads} topic=${topic} reader=${reader} />`;
  return html`<${Card}>
      <${RecordsToolbar} partitionCount=${partitionCount} actions=${actions} />
      ${reader instanceof Error ? html`<${Empty} icon="warning" title="This search is invalid" text=${reader.message} />` : html`<${Results} reader=${reader} />`}
    <//>
    ${
      selected &&
      html`<${RecordDrawer} key=${selected[0]} topic=${topic} partition=${Number(selected[1])} offset=${BigInt(selected[2])} onProduced=${onChange} />`
    }`;
}
