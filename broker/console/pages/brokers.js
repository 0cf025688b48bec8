/** The list of brokers, and the page of one broker. */

import { path } from "../core/api.js";
import { bytes, duration, integer, sum, words } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href } from "../core/router.js";
import { v3 } from "../core/session.js";
import { LiveExplanation } from "../ui/explanation.js";
import { Badge, Card, Empty, loaded, Meter, Page, Stats, UnreachableBrokers } from "../ui/layout.js";
import { Settings } from "../ui/settings.js";
import { figures, table } from "../ui/table.js";

/** @typedef {import("../core/types.js").Broker} Broker */
/** @typedef {import("../core/types.js").LogDir} LogDir */

/** @param {{broker: Broker}} props */
export function BrokerBadge({ broker }) {
  if (broker.state === "fenced") return html`<${Badge} tone="danger">Out of service<//>`;
  if (broker.state === "controlled-shutdown") return html`<${Badge} tone="warning">Shutting down<//>`;
  if (broker.drained || broker.cordoned)
    return html`<${Badge} tone="info">${broker.drained ? "Drained" : "Cordoned"}<//>`;
  return html`<${Badge} tone="ok">In service<//>`;
}

/** @param {LogDir} dir */
function diskUsage({ path, is_offline, total_bytes, free_bytes }) {
  if (is_offline) return html`<${Badge} tone="danger">Offline<//>`;
  if (total_bytes === null || free_bytes === null) return bytes(null);
  const fraction = 1 - Number(free_bytes) / (Number(total_bytes) || 1);
  const tone = fraction > 0.95 ? "danger" : fraction > 0.85 ? "warning" : "info";
  return html`<div class="row">
    <${Meter} label="Disk usage of ${path}" fraction=${fraction} tone=${tone} />
    <span class="muted">${bytes(free_bytes)} free of ${bytes(total_bytes)}</span>
  </div>`;
}

function useBrokers() {
  /** @type {import("../core/types.js").Resource<{brokers: Broker[]}>} */
  const brokers = usePoll("/v1/brokers", 1000);
  /** @type {import("../core/types.js").Resource<import("../core/types.js").BrokersSummary>} */
  const summary = usePoll("/v1/summary/brokers", 5000);
  const dirsOf = (/** @type {Broker} */ { broker_id }) =>
    summary.data?.brokers.find((other) => other.broker_id === broker_id)?.log_dirs;
  return { brokers, summary, dirsOf };
}

export function BrokersPage() {
  const { brokers, summary, dirsOf } = useBrokers();
  /** @type {import("../ui/table.js").Column<Broker>[]} */
  const columns = [
    {
      label: "Broker",
      sort: (row) => row.broker_id,
      cell: (row) => html`<a href=${href("brokers", row.broker_id)}>Broker ${row.broker_id}</a>`,
    },
    { label: "State", sort: (row) => row.state, cell: (row) => html`<${BrokerBadge} broker=${row} />` },
    { label: "Address", cell: (row) => row.kafka_address ?? row.client_address },
    { label: "Rack", sort: (row) => row.rack, cell: (row) => row.rack ?? "–" },
    figures("Leaders", (row) => row.leaders, integer),
    figures("Replicas", (row) => row.replicas, integer),
    figures("Data", (row) => sum(dirsOf(row)?.map((dir) => dir.used_bytes) ?? [null]), bytes),
    { label: "Disks", cell: (row) => html`<div class="stack">${dirsOf(row)?.map(diskUsage) ?? "–"}</div>` },
  ];
  const all = brokers.data?.brokers ?? [];
  const dirs = summary.data?.brokers.flatMap((broker) => broker.log_dirs);
  const totals = [
    ["In service", `${all.filter((broker) => broker.state === "active").length} of ${all.length}`],
    ["Replicas", integer(sum(all.map((broker) => broker.replicas)))],
    ["Replicas out of sync", integer(sum(all.map((broker) => broker.replicas - broker.in_sync)))],
    ["Data with replicas", bytes(dirs && sum(dirs.map((dir) => dir.used_bytes)))],
  ];
  return html`<${Page} title="Brokers">
    <${UnreachableBrokers} brokers=${summary.data?.unreachable_brokers ?? []} />
    ${brokers.data && html`<${Stats} items=${totals} />`}
    <${Card}>${loaded(brokers, ({ brokers }) => table({ label: "Brokers", rows: brokers, columns, rowKey: (row) => row.broker_id }))}<//>
  <//>`;
}

/** @param {LogDir[]} dirs */
function logDirTable(dirs) {
  return table({
    label: "Log directories",
    prefix: "dirs-",
    rows: dirs,
    rowKey: (dir) => dir.path,
    empty: html`<${Empty} icon="brokers" title="The broker does not respond" />`,
    columns: [
      { label: "Path", kind: "wrap", cell: (dir) => html`<code>${dir.path}</code>` },
      figures("Replicas", (dir) => dir.replicas, integer),
      figures("Data", (dir) => dir.used_bytes, bytes),
      { label: "Disk", cell: diskUsage },
    ],
  });
}

/** @param {{name: string}} props */
export function BrokerPage({ name }) {
  const { brokers, summary, dirsOf } = useBrokers();
  const broker = brokers.data?.brokers.find((row) => String(row.broker_id) === name);
  const details = () => {
    if (!broker) return html`<${Empty} icon="search" title="Not found" text="No broker with this id is registered." />`;
    const stats = [
      ["Leaders", integer(broker.leaders)],
      ["Replicas in sync", `${integer(broker.in_sync)} of ${integer(broker.replicas)}`],
      ["Last heartbeat", broker.last_contact_ms === null ? "–" : `${duration(broker.last_contact_ms / 1000)} ago`],
      ["Last change", words(broker.reason)],
    ];
    return html`<${Stats} items=${stats} />
      <${Card} padded><${LiveExplanation} url=${path`/v1/explain/brokers/${name}`} /><//>
      <${Card} title="Log directories">${loaded(summary, () => logDirTable(dirsOf(broker) ?? []))}<//>
      ${broker.state === "active" && html`<${Settings} url=${v3`/brokers/${name}/configs`} owner="broker-${name}" ownSource="DYNAMIC_BROKER_CONFIG" />`}`;
  };
  const addresses = broker && [
    `HTTP ${broker.client_address}`,
    broker.kafka_address && `Kafka ${broker.kafka_address}`,
    broker.rack && `Rack ${broker.rack}`,
  ];
  return html`<${Page} title="Broker ${name}" parent=${["Brokers", "brokers"]} description=${addresses?.filter(Boolean).join(" · ")}
    badge=${broker && html`<${BrokerBadge} broker=${broker} />`}>${loaded(brokers, details)}<//>`;
}
