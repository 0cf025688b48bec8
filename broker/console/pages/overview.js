/** The overview: the health verdict, throughput, and a live picture of the cluster. */

import { bytes, counted, integer, rate, sentence, words } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href } from "../core/router.js";
import { session } from "../core/session.js";
import { Chart } from "../ui/charts.js";
import { ExplanationView, useDiagnosis } from "../ui/explanation.js";
import { Icon } from "../ui/icons.js";
import { Card, Empty, loaded, Notice, Page } from "../ui/layout.js";
import { BrokerBadge } from "./brokers.js";
import { VoterBadge, voterStates } from "./quorum.js";

/** @typedef {import("../core/types.js").Broker} Broker */
/** @typedef {import("../core/types.js").Throughput} Throughput */

/** Short enough for a failover to be visible within a second. */
const TOPOLOGY_INTERVAL_MS = 400;
const CELLS_PER_BROKER_MAX = 120;

/** @param {import("../core/types.js").Health} health */
function verdict({ state, summary, problems, notes, is_partial }) {
  const tone = { healthy: "ok", degraded: "warning", critical: "danger" }[state];
  return html`<div class="verdict ${tone}" role="status">
      <span class="verdict-icon"><${Icon} name=${state === "healthy" ? "ok" : "warning"} /></span>
      <div><h2>${words(state)}</h2><p class="muted">${sentence(summary).replaceAll("; ", "  ·  ")}</p></div>
    </div>
    ${is_partial && html`<${Notice} tone="warning">No active controller responds. This is what one broker knows.<//>`}
    ${[...problems, ...notes].map((problem) => html`<${ExplanationView} explanation=${problem} />`)}`;
}

/** The samples that the charts have shown, by their time. */
let shownSamples = /** @type {Map<number, Throughput>} */ (new Map());

/**
 * Keeps the samples that were shown before. The same samples arrive without a broker's share once it has failed.
 * @param {Throughput[]} throughput
 */
function withShownSamples(throughput) {
  shownSamples = new Map(throughput.map((sample) => [sample.at, shownSamples.get(sample.at) ?? sample]));
  return [...shownSamples.values()];
}

/**
 * @param {Throughput[]} throughput
 * @param {"records" | "bytes"} unit
 */
function throughputChart(throughput, unit) {
  const samples = (/** @type {keyof Throughput} */ field) =>
    throughput.map((sample) => ({ at: sample.at, value: sample[field] }));
  const series = [
    { label: "Produced", samples: samples(`produced_${unit}`) },
    { label: "Consumed", samples: samples(`fetched_${unit}`) },
  ];
  if (unit === "records") return html`<${Chart} series=${series} format=${rate} />`;
  return html`<${Chart} series=${series} base=${1024} format=${(/** @type {number} */ value) => `${bytes(value)}/s`} />`;
}

/** @param {import("../core/types.js").Quorum} quorum */
function controllers(quorum) {
  return html`<div class="nodes">
    ${voterStates(quorum).map(
      (voter) => html`<a class="node ${voter.role === "unreachable" ? "down" : ""}" href=${href("quorum")}>
        <span class="row spread"><strong>Controller ${voter.controller_id}</strong><${VoterBadge} voter=${voter} /></span>
      </a>`,
    )}
  </div>`;
}

/** @param {{brokers: Broker[]}} response */
function brokerNodes({ brokers }) {
  const perCell = Math.max(
    1,
    Math.ceil(Math.max(0, ...brokers.map((broker) => broker.replicas)) / CELLS_PER_BROKER_MAX),
  );
  const node = (/** @type {Broker} */ broker) => {
    const counts = {
      leader: broker.leaders,
      follower: broker.in_sync - broker.leaders,
      behind: broker.replicas - broker.in_sync,
    };
    const kinds = Object.entries(counts).flatMap(([kind, count]) =>
      Array(Math.ceil(Math.max(0, count) / perCell)).fill(kind),
    );
    return html`<a key=${broker.broker_id} class="node ${broker.state === "fenced" ? "down" : ""}" href=${href("brokers", broker.broker_id)}>
      <span class="row spread"><strong>Broker ${broker.broker_id}</strong><${BrokerBadge} broker=${broker} /></span>
      <span class="cells">${kinds.map((kind) => html`<i class="cell ${kind}" />`)}</span>
      <small>Leads ${counted(broker.leaders, "partition")} · ${integer(broker.in_sync)} of ${integer(broker.replicas)} in sync</small>
    </a>`;
  };
  const key = (/** @type {string} */ kind, /** @type {string} */ label) =>
    html`<span class="key"><i class="cell ${kind}" />${label}</span>`;
  return html`<div class="nodes">${brokers.map(node)}</div>
    <div class="row spread">
      <small>Each square is ${perCell === 1 ? "one replica" : `up to ${perCell} replicas`}.</small>
      <div>${key("leader", "Leader")}${key("follower", "In-sync follower")}${key("behind", "Out of sync")}</div>
    </div>`;
}

/** @param {{brokers: import("../core/types.js").Resource<{brokers: Broker[]}>}} props */
function Topology({ brokers }) {
  /** @type {import("../core/types.js").Resource<import("../core/types.js").Quorum>} */
  const quorum = usePoll("/v1/quorum", 1000);
  return html`<${Card} title="Nodes" padded>${loaded(quorum, controllers)}${loaded(brokers, brokerNodes)}<//>`;
}

function Charts() {
  /** @type {import("../core/types.js").Resource<import("../core/types.js").BrokersSummary>} */
  const summary = usePoll("/v1/summary/brokers");
  const throughput = withShownSamples(summary.data?.throughput ?? []);
  return html`<div class="columns">
    <${Card} title="Records">${loaded(summary, () => throughputChart(throughput, "records"))}<//>
    <${Card} title="Bytes">${loaded(summary, () => throughputChart(throughput, "bytes"))}<//>
  </div>`;
}

/** @param {{brokers: import("../core/types.js").Resource<{brokers: Broker[]}>}} props */
function Health({ brokers }) {
  const outOfService = brokers.data?.brokers.filter((broker) => broker.state !== "active").length ?? 0;
  /** @type {import("../core/types.js").Resource<import("../core/types.js").Health>} */
  const health = useDiagnosis("/v1/health", outOfService);
  return html`<${Card}>${loaded(health, verdict)}<//>`;
}

export function OverviewPage() {
  /** @type {import("../core/types.js").Resource<{brokers: Broker[]}>} */
  const brokers = usePoll("/v1/brokers", TOPOLOGY_INTERVAL_MS);
  const isForbidden = /** @type {{status?: number} | undefined} */ (brokers.error)?.status === 403;
  return html`<${Page} title="Overview" description="Cluster ${session().node.cluster_id}">
    ${
      isForbidden
        ? html`<${Card}>
          <${Empty} icon="lock" title="You do not have permission to see this" text="The overview needs Describe on the cluster.">
            <a class="button" href=${href("topics")}>Go to your topics</a>
          <//>
        <//>`
        : html`<${Health} brokers=${brokers} /><${Topology} brokers=${brokers} /><${Charts} />`
    }
  <//>`;
}
