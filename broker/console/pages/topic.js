/** One topic, with tabs for its records, partitions and settings. */

import { useState } from "preact/hooks";
import { path } from "../core/api.js";
import { bytes, integer, rate, sum } from "../core/format.js";
import { History, ratePerSecond } from "../core/history.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href } from "../core/router.js";
import { v3 } from "../core/session.js";
import { RecordBrowser } from "../records/browser.js";
import { ProduceDialog } from "../records/produce.js";
import { DialogButton } from "../ui/dialog.js";
import { Badge, Card, loaded, Page, Stats, Tabs } from "../ui/layout.js";
import { Settings } from "../ui/settings.js";
import { figures, table } from "../ui/table.js";
import { TopicAcls } from "./acls.js";
import { TopicGroups } from "./groups.js";
import { TopicQueues } from "./queues.js";
import {
  AddPartitionsDialog,
  DeleteRecordsDialog,
  DeleteTopicDialog,
  ExplainDialog,
  MoveDialog,
} from "./topic-dialogs.js";
import { TopicHealth } from "./topics.js";

/** @typedef {import("../core/types.js").Topic} Topic */
/** @typedef {import("../core/types.js").Partition} Partition */

const history = new History(4);

/** @param {Partition} partition */
function recordCount({ start_offset, end_offset }) {
  return start_offset === null || end_offset === null ? null : BigInt(end_offset) - BigInt(start_offset);
}

/** @param {Partition} partition */
function replicaChips({ replicas, isr, adding_replicas, removing_replicas }) {
  const chip = (/** @type {number} */ broker) => {
    const move = adding_replicas.includes(broker)
      ? " (adding)"
      : removing_replicas.includes(broker)
        ? " (removing)"
        : "";
    const isInSync = isr.includes(broker);
    return html`<span class="replica ${isInSync ? "neutral" : "warning"}">${broker}${move || (isInSync ? "" : " (out of sync)")}</span>`;
  };
  return html`<span class="replicas">${replicas.map(chip)}</span>`;
}

/**
 * The bucket has the older records of a tiered topic, which the size of its logs does not include.
 * @param {boolean} isTiered
 */
function sizeLabel(isTiered) {
  return isTiered ? "Local size" : "Size";
}

/** @param {Topic} topic */
function partitionTable({ name, is_tiered, partitions }) {
  const actions = (/** @type {Partition} */ partition) =>
    Object.entries({ Explain: ExplainDialog, Move: MoveDialog }).map(
      ([
        label,
        dialog,
      ]) => html`<${DialogButton} label=${label} ariaLabel="${label} partition ${partition.partition}" kind="quiet"
        dialog=${html`<${dialog} topic=${name} partition=${partition} />`} />`,
    );
  return table({
    label: "Partitions",
    rows: partitions,
    rowKey: (row) => row.partition,
    columns: [
      {
        label: "Partition",
        sort: (row) => row.partition,
        cell: ({ partition }) =>
          html`<a href="${href("topics", name, "records")}?partition=${partition}">${partition}</a>`,
      },
      {
        label: "Leader",
        sort: (row) => row.leader ?? -1,
        cell: ({ leader }) =>
          leader === null
            ? html`<${Badge} tone="danger">None<//>`
            : html`<a href=${href("brokers", leader)}>Broker ${leader}</a>`,
      },
      { label: "Replicas", cell: replicaChips },
      { label: "ISR", sort: (row) => row.isr.length, cell: (row) => `${row.isr.length} of ${row.replicas.length}` },
      figures("Start offset", (row) => row.start_offset, integer),
      figures("End offset", (row) => row.end_offset, integer),
      figures(sizeLabel(is_tiered), (row) => row.bytes, bytes),
      { label: "", cell: actions },
    ],
  });
}

/** @param {Topic} topic */
function figuresOf({ topic_id, measured_at, is_tiered, partitions, min_insync_replicas }) {
  const endOffsets = sum(partitions.map((partition) => partition.end_offset));
  const series = history.record(topic_id, measured_at, endOffsets);
  return [
    ["Records", integer(sum(partitions.map(recordCount)))],
    [sizeLabel(is_tiered), bytes(sum(partitions.map((partition) => partition.bytes)))],
    ["Rate", rate(endOffsets === null ? null : ratePerSecond(series))],
    ["Partitions", integer(partitions.length)],
    ["Replicas", integer(partitions[0].replicas.length - partitions[0].adding_replicas.length)],
    ["Minimum ISR", integer(min_insync_replicas)],
  ];
}

/** @param {{name: string, tab: string}} props */
export function TopicPage({ name, tab }) {
  /** @type {import("../core/types.js").Resource<Topic>} */
  const resource = usePoll(path`/v1/summary/topics/${name}`);
  const topic = resource.data;
  const [revision, setRevision] = useState(0);
  const onChange = () => setRevision((current) => current + 1);
  const actions =
    topic &&
    !topic.is_internal &&
    html`<${DialogButton} label="Delete topic" kind="danger" dialog=${html`<${DeleteTopicDialog} topic=${topic} />`} />
      <${DialogButton} label="Delete records" kind="danger" dialog=${html`<${DeleteRecordsDialog} topic=${topic} onDeleted=${onChange} />`} />
      <${DialogButton} label="Add partitions" dialog=${html`<${AddPartitionsDialog} topic=${topic} />`} />
      <${DialogButton} label="Produce" kind="primary" icon="plus" dialog=${html`<${ProduceDialog} topic=${name} onProduced=${onChange} />`} />`;
  const count = (/** @type {(partition: Partition) => boolean} */ test) => topic?.partitions.filter(test).length;
  const badge =
    topic &&
    html`<${TopicHealth} leaderless=${count((row) => row.leader === null)}
      underReplicated=${count((row) => row.isr.length < row.replicas.length - row.adding_replicas.length)} />`;
  const tabs = [
    ["Records", href("topics", name, "records")],
    ["Partitions", href("topics", name)],
    ["Consumers", href("topics", name, "consumers")],
    ["ACLs", href("topics", name, "acls")],
    ["Settings", href("topics", name, "settings")],
  ];
  return html`<${Page} title=${name} parent=${["Topics", "topics"]} badge=${badge} actions=${actions}>
    ${loaded(
      resource,
      (topic) => html`<${Stats} items=${figuresOf(topic)} />
        <${Tabs} label="Topic" current=${tab} tabs=${tabs} />
        ${tab === "records" && html`<${RecordBrowser} topic=${name} partitionCount=${topic.partitions.length} revision=${revision} onChange=${onChange} />`}
        ${tab === "partitions" && html`<${Card}>${partitionTable(topic)}<//>`}
        ${tab === "consumers" && html`<${TopicGroups} topic=${name} /><${TopicQueues} topic=${name} />`}
        ${tab === "acls" && html`<${TopicAcls} topic=${name} />`}
        ${tab === "settings" && html`<${Settings} url=${v3`/topics/${name}/configs`} owner=${name} ownSource="DYNAMIC_TOPIC_CONFIG" />`}`,
    )}
  <//>`;
}
