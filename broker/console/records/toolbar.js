/** The controls that choose which records are listed. They only change the URL, which {@link searchOptions} reads. */

import { inputTime } from "../core/format.js";
import { html } from "../core/html.js";
import { navigate, query, setQuery, withQuery } from "../core/router.js";
import { Field, IconButton, INTEGER, Segmented, useFields } from "../ui/controls.js";
import { Icon } from "../ui/icons.js";
import { filterExpression, parseFilter } from "./filters.js";

/** @typedef {import("../ui/controls.js").Options} Options */

/** @type {Options} */
const STARTS = [
  ["newest", "Newest"],
  ["oldest", "Oldest"],
  ["offset", "From offset"],
  ["time", "From time"],
  ["live", "Live"],
];

/** @type {Options} */
const FILTER_KINDS = [
  ["text", "Text contains"],
  ["key", "Key is"],
  ["header", "Header"],
  ["value", "JSON field"],
];

/** @type {Options} The values are MiB. */
const BUDGETS = [
  ["16", "Scan up to 16 MiB"],
  ["1024", "Scan up to 1 GiB"],
  ["10240", "Scan up to 10 GiB"],
  ["Infinity", "Scan everything"],
];
const BUDGET_DEFAULT = "1024";

/** The query parameters that define a search. */
export const SEARCH_PARAMETERS = ["start", "offset", "time", "partition", "filter"];

/** Returns how many bytes one run of a search may scan. */
export function budgetBytes() {
  return (Number(query().get("budget")) || Number(BUDGET_DEFAULT)) * 1024 * 1024;
}

/**
 * Returns the search that the URL describes.
 * @param {number} partitionCount
 * @returns {import("./search.js").SearchOptions}
 * @throws {Error} If a parameter is invalid.
 */
export function searchOptions(partitionCount) {
  const [start, offset, time, partition] = SEARCH_PARAMETERS.map((name) => query().get(name));
  if (!/^\d*$/.test((offset ?? "") + (partition ?? "")))
    throw new Error("The offset and the partition must be whole numbers.");
  const from_time = start === "time" ? Date.parse(time ?? "") : undefined;
  if (Number.isNaN(from_time)) throw new Error("The time must have the form 2026-01-31T23:59:59Z.");
  const first = start === "offset" ? BigInt(offset ?? 0) : undefined;
  const partitions = partition ? [Number(partition)] : Array.from({ length: partitionCount }, (_, i) => i);
  return {
    ranges: partition || first !== undefined ? partitions.map((partition) => ({ partition, start: first })) : undefined,
    from_time,
    direction: ["oldest", "offset", "time"].includes(start ?? "") ? "forward" : "backward",
    filters: query().getAll("filter").map(parseFilter),
  };
}

/** @param {{start: string}} props */
function StartForm({ start }) {
  const time = Date.parse(query().get("time") ?? "");
  const { values, bind } = useFields({
    offset: query().get("offset") ?? "0",
    time: Number.isNaN(time) ? "" : inputTime(time),
  });
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    navigate(withQuery(start === "offset" ? { offset: values.offset } : { time: new Date(values.time).toISOString() }));
  };
  return html`<form class="row" onSubmit=${submit}>
    ${
      start === "offset"
        ? html`<${Field} label="Offset" hideLabel required size="12" ...${INTEGER} ...${bind("offset")} />`
        : html`<${Field} label="Time" hideLabel required type="datetime-local" step="1" ...${bind("time")} />`
    }
    <button type="submit">Go</button>
  </form>`;
}

function FilterForm() {
  const { values, bind } = useFields({ kind: "text", name: "", value: "" });
  const hasName = values.kind === "header" || values.kind === "value";
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    navigate(withQuery({ filter: [...new Set([...query().getAll("filter"), filterExpression(values)])] }));
    bind("value").onValue("");
  };
  const isHeader = values.kind === "header";
  return html`<form class="row filter-form" onSubmit=${submit}>
    <${Field} label="Search by" hideLabel options=${FILTER_KINDS} ...${bind("kind")} />
    ${
      hasName &&
      html`<${Field} label=${isHeader ? "Header name" : "Field path"} hideLabel required pattern="[^=]+" title="A name without ="
        placeholder=${isHeader ? "trace-id" : "customer.id"} ...${bind("name")} />`
    }
    <${Field} label="Search for" hideLabel type="search" required=${!hasName}
      placeholder=${hasName ? "Equals (empty for any value)" : "Search the whole topic"} ...${bind("value")} />
    <button type="submit"><${Icon} name="search" />Search</button>
  </form>`;
}

/** @param {{partitionCount: number, actions: import("../core/html.js").Content}} props */
export function RecordsToolbar({ partitionCount, actions }) {
  const start = query().get("start") ?? "newest";
  const filters = query().getAll("filter");
  const onStart = (/** @type {string} */ start) => {
    const time = start === "time" ? new Date(Date.now() - 3_600_000).toISOString() : null;
    navigate(withQuery({ start: start === "newest" ? null : start, offset: null, time }));
  };
  const partitions = [
    ["", "All partitions"],
    ...Array.from({ length: partitionCount }, (_, i) => [String(i), `Partition ${i}`]),
  ];
  const chip = (/** @type {string} */ filter) => html`<span class="chip">
    <code>${filter}</code>
    <${IconButton} label="Remove the filter ${filter}" icon="close"
      onClick=${() => navigate(withQuery({ filter: filters.filter((other) => other !== filter) }))} />
  </span>`;
  return html`<div class="toolbar">
      <${Segmented} label="Start" options=${STARTS} value=${start} onValue=${onStart} />
      ${(start === "offset" || start === "time") && html`<${StartForm} key=${[start, query().get(start)].join()} start=${start} />`}
      <${Field} label="Partition" hideLabel options=${partitions} value=${query().get("partition") ?? ""}
        onValue=${(/** @type {string} */ partition) => navigate(withQuery({ partition }))} />
      <div class="row toolbar-end">${actions}</div>
    </div>
    <div class="toolbar">
      <${FilterForm} />
      <${Field} label="Budget" hideLabel options=${BUDGETS} value=${query().get("budget") ?? BUDGET_DEFAULT}
        onValue=${(/** @type {string} */ budget) => setQuery({ budget })} />
      ${filters.length > 0 && html`<div class="row filters">${filters.map(chip)}</div>`}
    </div>`;
}
