/** A rebalance plan to review and execute. */

import { path, request } from "../core/api.js";
import { bytes, counted, integer } from "../core/format.js";
import { html } from "../core/html.js";
import { refresh, usePoll } from "../core/poll.js";
import { href, navigate, query, setQuery } from "../core/router.js";
import { v3 } from "../core/session.js";
import { Field } from "../ui/controls.js";
import { DialogButton, FormDialog } from "../ui/dialog.js";
import { Card, Empty, loaded, Notice, Page } from "../ui/layout.js";
import { table } from "../ui/table.js";

/** @typedef {import("../core/types.js").Rebalance} Rebalance */
/** @typedef {import("../core/types.js").Int} Int */

/**
 * @param {Int} before
 * @param {Int} after
 * @param {(value: Int) => string} format
 */
function change(before, after, format) {
  return format(before) === format(after)
    ? format(before)
    : html`<span class="muted">${format(before)} →</span> <strong>${format(after)}</strong>`;
}

/**
 * Lists brokers, and highlights those that are not in the other list.
 * @param {number[]} brokers
 * @param {number[]} others
 * @param {import("../ui/layout.js").Tone} tone
 */
function brokerChips(brokers, others, tone) {
  const chip = (/** @type {number} */ id) =>
    html`<span class="replica ${others.includes(id) ? "neutral" : tone}">${id}</span>`;
  return html`<span class="replicas">${brokers.map(chip)}</span>`;
}

/** @param {{plan: Rebalance["plan"]}} props */
function ExecuteDialog({ plan }) {
  const execute = async () => {
    await request("POST", v3`/topics/-/partitions/-/reassignment`, plan);
    navigate(href("reassignments"));
    return `Started ${counted(plan.data.length, "reassignment")}.`;
  };
  return html`<${FormDialog} title="Execute the plan" action="Execute" onSubmit=${execute}>
    <p>This reassigns ${counted(plan.data.length, "partition")}. They remain available while their replicas are copied.</p>
  <//>`;
}

/** @param {Rebalance} rebalance */
function review({ plan, brokers, stuck, has_more, out_of_service }) {
  const loads = table({
    label: "Load after the plan",
    prefix: "brokers-",
    rows: brokers,
    rowKey: (row) => row.broker_id,
    columns: [
      { label: "Broker", cell: (row) => html`<a href=${href("brokers", row.broker_id)}>Broker ${row.broker_id}</a>` },
      { label: "Replicas", kind: "number", cell: (row) => change(row.replicas, row.replicas_after, integer) },
      {
        label: "Preferred leaders",
        kind: "number",
        cell: (row) => change(row.preferred, row.preferred_after, integer),
      },
      { label: "Data", kind: "number", cell: (row) => change(row.bytes, row.bytes_after, bytes) },
    ],
  });
  const moves = table({
    label: "Moves",
    rows: plan.data,
    rowKey: (row) => `${row.topic_name}:${row.partition_id}`,
    empty: html`<${Empty} icon="balance" title=${stuck.length + out_of_service.length > 0 ? "Nothing can be moved" : "The cluster is balanced"} />`,
    columns: [
      {
        label: "Partition",
        kind: "wrap",
        cell: (row) => html`<a href=${href("topics", row.topic_name)}>${row.topic_name}-${row.partition_id}</a>`,
      },
      { label: "Current brokers", cell: (row) => brokerChips(row.from ?? [], row.replicas, "warning") },
      { label: "New brokers", cell: (row) => brokerChips(row.replicas, row.from ?? [], "ok") },
    ],
  });
  return html`${stuck.length > 0 && html`<${Notice} tone="warning">${counted(stuck.length, "partition")} cannot be moved, such as ${stuck[0]}.<//>`}
    ${out_of_service.length > 0 && html`<${Notice} tone="warning">These brokers have replicas, but are out of service: ${out_of_service.join(", ")}.<//>`}
    ${has_more && html`<${Notice}>This is the first part of a larger plan. Plan again when it is complete.<//>`}
    <${Card} title="Load after the plan">${loads}<//>
    <${Card} title="Moves">${moves}<//>`;
}

export function RebalancePage() {
  const without = query().get("without") ?? "";
  /** @type {import("../core/types.js").Resource<{brokers: import("../core/types.js").Broker[]}>} */
  const brokers = usePoll("/v1/brokers", 60_000);
  // The plan is not polled, so that it cannot change while it is being reviewed.
  /** @type {import("../core/types.js").Resource<Rebalance>} */
  const rebalance = usePoll(without ? path`/v1/rebalance?without=${without}` : "/v1/rebalance", Infinity);
  const drains = (brokers.data?.brokers ?? []).map(({ broker_id }) => [String(broker_id), `Empty broker ${broker_id}`]);
  const plan = rebalance.error ? undefined : rebalance.data?.plan;
  const actions = html`<${Field} label="Goal" hideLabel options=${[["", "Use all brokers"], ...drains]} value=${without}
      onValue=${(/** @type {string} */ without) => setQuery({ without, page: null })} />
    <button type="button" onClick=${refresh}>Plan again</button>
    ${plan && plan.data.length > 0 && html`<${DialogButton} label="Execute plan" kind="primary" dialog=${html`<${ExecuteDialog} plan=${plan} />`} />`}`;
  return html`<${Page} title="Rebalance" description="Nothing moves until you execute the plan." actions=${actions}>${loaded(rebalance, review)}<//>`;
}
