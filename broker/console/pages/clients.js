/** The connected clients, and the metrics that clients push. */

import { path } from "../core/api.js";
import { duration, integer, words } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href } from "../core/router.js";
import { SearchBox, searched } from "../ui/controls.js";
import { Badge, Card, Empty, loaded, Notice, Page, Stats, UnreachableBrokers } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";

/**
 * @typedef {import("../core/types.js").Int} Int
 * @typedef {{broker_id: number, listener: string, address: string, principal: string, client_id: string, tls: boolean,
 *   connections: number, closed_ms_ago: number}} Client
 * @typedef {{kind: string | null, latency_avg_ms: Int | null, latency_max_ms: Int | null, throttle_max_ms: Int | null,
 *   errors: Int | null, retries: Int | null, connections_opened: Int | null}} Summary
 * @typedef {{name: string, labels: {name: string, value: string}[], value: Int}} Metric
 * @typedef {{instance_id: string, broker_id: number, address: string, principal: string, client_id: string,
 *   software_name: string, software_version: string, reported_ms_ago: number, terminated: boolean, summary: Summary,
 *   metrics: Metric[], omitted_metrics: number}} Instance
 * @typedef {{clients: Client[], instances: Instance[], unreachable_brokers: number[], truncated: boolean,
 *   instances_truncated: boolean}} ClientList
 */

const decimal = new Intl.NumberFormat("en-US", { maximumFractionDigits: 3 });

/** @param {Int | null} value */
function milliseconds(value) {
  return value === null ? "–" : duration(Number(value) / 1000);
}

/** @param {number} ms */
function ago(ms) {
  return `${duration(Math.round(ms / 1000))} ago`;
}

/** @param {{client_id: string}} client */
function clientName(client) {
  return client.client_id || "(no client id)";
}

/** @param {Instance} instance */
function software(instance) {
  return `${instance.software_name} ${instance.software_version}`;
}

/** @param {Instance} instance */
function reported(instance) {
  return instance.terminated ? html`<${Badge}>Closed<//>` : ago(instance.reported_ms_ago);
}

/** @param {Metric} metric */
function labels(metric) {
  return metric.labels.map(({ name, value }) => `${name}=${value}`).join(", ");
}

/** @type {import("../ui/table.js").Column<Instance>[]} */
const INSTANCE_COLUMNS = [
  {
    label: "Client",
    kind: "wrap",
    sort: clientName,
    cell: (instance) => html`<a href=${href("clients", instance.instance_id)}>${clientName(instance)}</a>`,
  },
  { label: "Kind", sort: ({ summary }) => summary.kind, cell: ({ summary }) => words(summary.kind ?? "–") },
  figures("Latency", ({ summary }) => summary.latency_avg_ms, milliseconds),
  figures("Max latency", ({ summary }) => summary.latency_max_ms, milliseconds),
  figures("Throttled", ({ summary }) => summary.throttle_max_ms, milliseconds),
  figures("Errors", ({ summary }) => summary.errors, integer),
  figures("Retries", ({ summary }) => summary.retries, integer),
  figures("Connects", ({ summary }) => summary.connections_opened, integer),
  { label: "Reported", cell: reported },
];

/** @type {import("../ui/table.js").Column<Client>[]} */
const CONNECTION_COLUMNS = [
  { label: "Client", kind: "wrap", sort: clientName, cell: clientName },
  { label: "Principal", kind: "wrap", sort: (client) => client.principal, cell: (client) => client.principal },
  { label: "Address", sort: (client) => client.address, cell: (client) => client.address },
  figures("Broker", (client) => client.broker_id, String),
  { label: "Listener", cell: (client) => client.listener },
  { label: "TLS", sort: (client) => Number(client.tls), cell: (client) => (client.tls ? "Yes" : "No") },
  figures("Connections", (client) => client.connections, integer),
  { label: "Last seen", cell: (client) => (client.connections > 0 ? "Now" : ago(client.closed_ms_ago)) },
];

/** @type {import("../ui/table.js").Column<Metric>[]} */
const METRIC_COLUMNS = [
  { label: "Metric", kind: "wrap", sort: (metric) => metric.name, cell: (metric) => metric.name },
  { label: "Labels", kind: "wrap", cell: labels },
  figures("Value", (metric) => metric.value, decimal.format),
];

/** @param {Client | Instance} client */
function searchText(client) {
  return `${client.client_id} ${client.principal} ${client.address}`;
}

/** @param {ClientList} list */
function clientTables(list) {
  const instances = table({
    label: "Latency and errors",
    rows: searched(list.instances, searchText),
    columns: INSTANCE_COLUMNS,
    rowKey: (instance) => `${instance.instance_id} ${instance.principal}`,
    empty: html`<${Empty} icon="gauge" title="No client has pushed metrics recently"
      text="Recent Java and librdkafka clients push them by themselves, by default every 30 seconds." />`,
  });
  const connections = table({
    label: "Connections",
    rows: searched(list.clients, searchText),
    columns: CONNECTION_COLUMNS,
    prefix: "connections-",
    rowKey: (client) => `${client.broker_id} ${client.listener} ${client.tls} ${searchText(client)}`,
    empty: html`<${Empty} icon="user" title="None in the last hour" />`,
  });
  const isTruncated = list.truncated || list.instances_truncated;
  return html`<${UnreachableBrokers} brokers=${list.unreachable_brokers} />
    ${isTruncated && html`<${Notice} tone="warning">The lists are incomplete, because a broker has had too many clients.<//>`}
    <${Card} title="Latency and errors">${instances}<//>
    <${Card} title="Connections">${connections}<//>`;
}

export function ClientsPage() {
  /** @type {import("../core/types.js").Resource<ClientList>} */
  const resource = usePoll("/v1/clients", 5000);
  const description =
    "Each client measures its own latency and errors. A consumer's latency includes its wait for records.";
  return html`<${Page} title="Clients" description=${description} actions=${html`<${SearchBox} label="Search clients" />`}>
    ${loaded(resource, clientTables)}
  <//>`;
}

/** @param {Instance} instance */
function instanceDetails(instance) {
  const stats = [
    ["Software", software(instance)],
    ["Principal", instance.principal],
    ["Address", instance.address],
    ["Broker", instance.broker_id],
    ["Reported", reported(instance)],
  ];
  const metrics = table({
    label: "Metrics",
    rows: searched(instance.metrics, (metric) => `${metric.name} ${labels(metric)}`),
    columns: METRIC_COLUMNS,
    rowKey: (metric) => JSON.stringify([metric.name, metric.labels]),
    empty: html`<${Empty} icon="gauge" title="The client pushed no metrics" />`,
  });
  const omitted = instance.omitted_metrics;
  return html`<${Stats} items=${stats} />
    ${omitted > 0 && html`<${Notice} tone="warning">${integer(omitted)} further series exceeded the broker's limits.<//>`}
    <${Card} title="Metrics" actions=${html`<${SearchBox} label="Search metrics" />`}>${metrics}<//>`;
}

/** @param {{name: string}} props */
export function ClientPage({ name }) {
  /** @type {import("../core/types.js").Resource<ClientList>} */
  const resource = usePoll(path`/v1/clients?instance=${name}`, 5000);
  const instance = resource.data?.instances[0];
  const missing = html`<${Card}><${Empty} icon="search" title="This client has not pushed metrics recently" /><//>`;
  const content = (/** @type {ClientList} */ list) => html`<${UnreachableBrokers} brokers=${list.unreachable_brokers} />
    ${list.instances.length === 0 ? missing : list.instances.map(instanceDetails)}`;
  const title = instance ? clientName(instance) : name;
  return html`<${Page} title=${title} parent=${["Clients", "clients"]} description="Instance ${name}">
    ${loaded(resource, content)}
  <//>`;
}
