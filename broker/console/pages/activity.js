/** The busiest topics, partitions and clients, and the recent slow or rejected requests. */

import { bytes, integer, rate, timestamp } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href } from "../core/router.js";
import { Badge, Card, Empty, loaded, Page, UnreachableBrokers } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";

/**
 * @typedef {{name: string, principal?: string, produced_bytes: number, produced_records: number, fetched_bytes: number,
 *   fetched_records: number}} Entry
 * @typedef {{broker_id: number, at: number, count: number, operation: string, resource: string, principal: string,
 *   client: string, error: string | null, cause: string}} NotableRequest
 * @typedef {{topics: Entry[], partitions: Entry[], clients: Entry[], requests: NotableRequest[],
 *   unreachable_brokers: number[]}} Top
 */

/** @param {number} value */
function byteRate(value) {
  return `${bytes(Math.round(value))}/s`;
}

/**
 * @param {string} name
 * @param {string} [principal]
 */
function client(name, principal) {
  return html`${name} ${principal !== "User:ANONYMOUS" && html`<span class="muted">${principal}</span>`}`;
}

/**
 * @param {string} noun
 * @param {Entry[]} rows
 * @param {(row: Entry) => import("../core/html.js").Content} cell
 */
function traffic(noun, rows, cell) {
  const label = `Busiest ${noun.toLowerCase()}s`;
  const content = table({
    label,
    rows,
    prefix: `${noun.toLowerCase()}-`,
    rowKey: (row) => `${row.name} ${row.principal}`,
    columns: [
      { label: noun, kind: "wrap", cell },
      figures("Bytes in", (row) => row.produced_bytes, byteRate),
      figures("Records in", (row) => row.produced_records, rate),
      figures("Bytes out", (row) => row.fetched_bytes, byteRate),
      figures("Records out", (row) => row.fetched_records, rate),
    ],
  });
  return rows.length > 0 && html`<${Card} title=${label}>${content}<//>`;
}

/** @param {NotableRequest[]} rows */
function requests(rows) {
  return table({
    label: "Slow or rejected requests",
    rows,
    rowKey: (row) => [row.broker_id, row.operation, row.resource, row.principal, row.client, row.error].join(),
    empty: html`<${Empty} icon="ok" title="None in the last hour" />`,
    columns: [
      { label: "Last", cell: (row) => timestamp(row.at) },
      figures("Count", (row) => row.count, integer),
      figures("Broker", (row) => row.broker_id, String),
      { label: "Request", kind: "wrap", cell: (row) => `${row.operation} ${row.resource}` },
      { label: "Client", kind: "wrap", cell: (row) => client(row.client, row.principal) },
      {
        label: "Cause",
        kind: "wrap",
        cell: ({ error, cause }) =>
          html`<${Badge} tone=${error ? "danger" : "warning"}>${error ?? "Slow"}<//> ${cause}`,
      },
    ],
  });
}

export function ActivityPage() {
  /** @type {import("../core/types.js").Resource<Top>} */
  const resource = usePoll("/v1/top");
  const content = (/** @type {Top} */ top) => html`<${UnreachableBrokers} brokers=${top.unreachable_brokers} />
    ${top.topics.length === 0 && html`<${Card}><${Empty} icon="overview" title="No records are being produced or fetched" /><//>`}
    ${traffic("Topic", top.topics, ({ name }) => html`<a href=${href("topics", name)}>${name}</a>`)}
    ${traffic("Partition", top.partitions, ({ name }) => name)}
    ${traffic("Client", top.clients, ({ name, principal }) => client(name, principal))}
    <${Card} title="Slow or rejected requests">${requests(top.requests)}<//>`;
  return html`<${Page} title="Activity" description="Rates are averages over about ten seconds.">${loaded(resource, content)}<//>`;
}
