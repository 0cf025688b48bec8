/** The list of topics. */

import { useState } from "preact/hooks";
import { path } from "../core/api.js";
import { bytes, integer, rate, sum } from "../core/format.js";
import { History, ratePerSecond } from "../core/history.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href, query } from "../core/router.js";
import { QueryToggle, SearchBox, searched } from "../ui/controls.js";
import { DialogButton } from "../ui/dialog.js";
import { Badge, Card, Empty, loaded, Notice, Page, Stats, UnreachableBrokers } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";
import { DeletedTopics } from "./deleted-topics.js";
import { CreateTopicDialog } from "./topic-dialogs.js";

/** @typedef {import("../core/types.js").TopicSummary & {rate: number | null}} Row */

/** The brokers report every listed partition every two seconds, so a larger cluster is listed in part. */
const PARTITIONS_MAX = 20_000;

/** The topics' end offsets, from which their rates follow. */
const history = new History(4);

/** @param {{leaderless: number, underReplicated: number}} props */
export function TopicHealth({ leaderless, underReplicated }) {
  if (leaderless > 0) return html`<${Badge} tone="danger">${integer(leaderless)} offline<//>`;
  if (underReplicated > 0) return html`<${Badge} tone="warning">${integer(underReplicated)} under-replicated<//>`;
  return html`<${Badge} tone="ok">In sync<//>`;
}

/** @type {import("../ui/table.js").Column<Row>[]} */
const COLUMNS = [
  {
    label: "Topic",
    kind: "wrap",
    sort: (topic) => topic.name,
    cell: (topic) => html`<div class="row">
      <a href=${href("topics", topic.name, "records")}>${topic.name}</a>
      ${topic.cleanup_policy.includes("compact") && html`<${Badge}>Compacted<//>`}
      ${topic.is_tiered && html`<${Badge}>Tiered<//>`}
      ${topic.is_internal && html`<${Badge}>Internal<//>`}
    </div>`,
  },
  {
    label: "State",
    sort: (topic) => -topic.leaderless * 1e6 - topic.under_replicated,
    cell: (topic) => html`<${TopicHealth} leaderless=${topic.leaderless} underReplicated=${topic.under_replicated} />`,
  },
  figures("Partitions", (topic) => topic.partitions, integer),
  figures("Replicas", (topic) => topic.replication_factor, integer),
  figures("Records", (topic) => topic.records, integer),
  {
    ...figures("Size", (topic) => topic.bytes, bytes),
    cell: (topic) => bytes(topic.bytes) + (topic.is_tiered ? " local" : ""),
  },
  figures("Rate", (topic) => topic.rate, rate),
];

/** @param {import("../core/types.js").TopicsSummary} summary */
function listedTopics({ topics, measured_at }) {
  return topics
    .filter((topic) => !topic.is_internal || query().has("internal"))
    .map((topic) => {
      const series = history.record(topic.topic_id, measured_at, topic.end_offsets);
      return { ...topic, rate: topic.end_offsets === null ? null : ratePerSecond(series) };
    });
}

/** @param {Row[]} topics */
function totals(topics) {
  const rates = topics.flatMap((topic) => topic.rate ?? []);
  const size = topics.some((topic) => topic.is_tiered) ? "Local size" : "Size";
  return [
    ["Topics", integer(topics.length)],
    ["Partitions", integer(sum(topics.map((topic) => topic.partitions)))],
    [`${size} without replicas`, bytes(sum(topics.map((topic) => topic.bytes)))],
    ["Records produced", rate(rates.length > 0 ? rates.reduce((a, b) => a + b) : null)],
  ];
}

/** Polls the topics. Once the list has been incomplete, the broker applies the search. */
function useSummary() {
  const [isLarge, setLarge] = useState(false);
  const search = isLarge ? (query().get("q") ?? "") : "";
  /** @type {import("../core/types.js").Resource<import("../core/types.js").TopicsSummary>} */
  const summary = usePoll(path`/v1/summary/topics?max_partitions=${PARTITIONS_MAX}&search=${search}`);
  if (!isLarge && summary.data?.omitted_topics) setLarge(true);
  return summary;
}

export function TopicsPage() {
  const summary = useSummary();
  const omitted = summary.data?.omitted_topics ?? 0;
  const topics = summary.data ? listedTopics(summary.data) : [];
  const create = html`<${DialogButton} label="Create topic" kind="primary" icon="plus" dialog=${html`<${CreateTopicDialog} />`} />`;
  const empty = html`<${Empty} icon="topics" title="No topics yet" text="A topic stores records in order. Those that you may describe appear here." />`;
  return html`<${Page} title="Topics" actions=${create}>
    <${UnreachableBrokers} brokers=${summary.data?.unreachable_brokers ?? []} />
    ${omitted > 0 && html`<${Notice}>The list and its totals leave out ${integer(omitted)} more topics. Search to find them.<//>`}
    ${topics.length > 0 && html`<${Stats} items=${totals(topics)} />`}
    <${Card}>
      <div class="toolbar"><${SearchBox} label="Search topics" /><${QueryToggle} label="Show internal topics" parameter="internal" /></div>
      ${loaded(summary, () =>
        table({
          label: "Topics",
          defaultOrder: "Topic",
          rows: searched(topics, (topic) => topic.name),
          columns: COLUMNS,
          rowKey: (topic) => topic.name,
          empty,
        }),
      )}
    <//>
    <${DeletedTopics} existing=${topics} />
  <//>`;
}
