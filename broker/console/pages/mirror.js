/** One mirror: what a failover would lose, and its problems, topics and partitions. */

import { path, request } from "../core/api.js";
import { bytes, counted, integer, sentence, sum, timestamp } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href } from "../core/router.js";
import { SearchBox, searched } from "../ui/controls.js";
import { DialogButton, FormDialog } from "../ui/dialog.js";
import { Card, Empty, loaded, Notice, Page, Stats } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";
import {
  isWritable,
  lagInRecords,
  lagInTime,
  PROGRESS_COLUMNS,
  standbyBadge,
  stateBadge,
  VERDICT_TONES,
} from "./mirrors.js";

/** @typedef {import("../core/types.js").Mirror} Mirror */

/** The most causes that are listed for partitions. The table of partitions shows the state of each. */
const PROBLEMS_MAX = 10;

const VERDICTS = {
  ready: ["You can fail over now.", "Only the latest seconds would be lost."],
  lossy: ["You can fail over, with losses.", "More than the latest seconds would be lost."],
  blocked: ["You cannot fail over now.", ""],
};

/** @param {import("../core/types.js").Int} milliseconds */
function timeToSecond(milliseconds) {
  return timestamp(milliseconds).slice(0, 19);
}

/** @param {string[]} messages */
function messageList(messages) {
  return html`<ul class="messages">${messages.map((message) => html`<li>${sentence(message)}</li>`)}</ul>`;
}

/** @param {Mirror} mirror */
function failoverCard({ failover, options }) {
  if (!failover) return null;
  const { verdict, causes, missing_records, complete_until, consistent_at } = failover;
  const [answer, loss] = VERDICTS[verdict];
  const items = [
    ["Records known to be missing", missing_records === null ? "Unknown" : integer(missing_records)],
    ["Complete until", complete_until === null ? "Unknown" : timeToSecond(complete_until)],
  ];
  if (options.standby)
    items.push(["Last consistent cut", consistent_at === null ? "None" : timeToSecond(consistent_at)]);
  return html`<${Card} title="Failover">
    <${Notice} tone=${VERDICT_TONES[verdict]}><strong>${answer}</strong> ${loss}${causes.length > 0 && messageList(causes)}<//>
    <${Stats} items=${items} />
  <//>`;
}

/** @param {Mirror} mirror */
function conflictCard({ conflicts }) {
  if (conflicts.length === 0) return null;
  const conflictTable = table({
    label: "Offset conflicts",
    prefix: "conflicts-",
    rows: conflicts.map((conflict) => ({ ...conflict, name: `${conflict.topic}-${conflict.partition}` })),
    rowKey: (row) => `${row.name}/${row.group}`,
    columns: [
      {
        label: "Group or queue",
        kind: "wrap",
        sort: (row) => row.group,
        cell: (row) => html`<a href=${href(row.is_queue ? "queues" : "groups", row.group)}>${row.group}</a>`,
      },
      { label: "Partition", kind: "wrap", sort: (row) => row.name, cell: (row) => row.name },
      figures("Local offset", (row) => row.local_offset, integer),
      figures("Source offset", (row) => row.source_offset, integer),
      { label: "Local members", cell: (row) => (row.has_members ? "Yes" : "No") },
    ],
  });
  return html`<${Card} title="Offset conflicts">
    <${Notice} tone="warning">
      These groups have consumed in this cluster. A promotion or a failover sets those without members to the source's offsets, unless you pass <code>--keep-local-offsets</code>.
    <//>
    ${conflictTable}
  <//>`;
}

/** @param {Mirror} mirror */
function actions(mirror) {
  const { name, state } = mirror;
  const pause = async () => {
    await request("POST", path`/v1/mirrors/${name}/pause`);
    return `Paused ${name}.`;
  };
  const resume = async () => {
    await request("POST", path`/v1/mirrors/${name}/resume`);
    return `Resumed ${name}.`;
  };
  const pauseDialog = html`<${FormDialog} title="Pause the mirror" action="Pause" onSubmit=${pause}>
    <p>Nothing is copied until the mirror is resumed. Its topics stay readable.</p>
    <p class="muted">Records that the source deletes in the meantime can never be copied.</p>
  <//>`;
  const resumeDialog = html`<${FormDialog} title="Resume the mirror" action="Resume" onSubmit=${resume}>
    <p>Copying continues, and stopped partitions are retried. They stop again if the cause remains.</p>
  <//>`;
  // A mirror with a stopped partition may also be paused, so it gets both actions.
  return html`${state !== "paused" && !isWritable(mirror) && html`<${DialogButton} label="Pause" dialog=${pauseDialog} />`}
    ${["paused", "stopped"].includes(state) && html`<${DialogButton} label="Resume" kind="primary" dialog=${resumeDialog} />`}`;
}

/** @param {Mirror} mirror */
function partitionsOf({ topics }) {
  return topics.flatMap((topic) => topic.partitions.map((row) => ({ ...row, name: `${topic.name}-${row.partition}` })));
}

/**
 * Shows each cause once, because an unreachable source affects all partitions.
 * @param {Mirror} mirror
 */
function partitionProblems(mirror) {
  const stoppedFirst = partitionsOf(mirror).sort(
    (a, b) => Number(b.state === "stopped") - Number(a.state === "stopped"),
  );
  /** @type {Map<string, {name: string, state: string, others: number}>} */
  const causes = new Map();
  for (const { name, state, problem } of stoppedFirst) {
    const cause = problem && causes.get(problem);
    if (cause) cause.others++;
    else if (problem) causes.set(problem, { name, state, others: 0 });
  }
  return [...causes].slice(0, PROBLEMS_MAX).map(
    ([problem, { name, state, others }]) => html`<${Notice} tone=${state === "stopped" ? "danger" : "warning"}>
      <strong>${name}${others > 0 && ` and ${counted(others, "other partition")}`}:</strong> ${sentence(problem)}
    <//>`,
  );
}

/** @param {import("../core/types.js").MirroredTopic} topic */
function topicNotices(topic) {
  const { name, partitions, diverged_topic, diverged_records } = topic;
  const uncopied = isWritable(topic) && sum(partitions.map((partition) => partition.lag_records ?? 0));
  return [
    Boolean(uncopied) &&
      html`<${Notice} tone="warning">
        <strong>${name}:</strong> The source has ${counted(uncopied || 0, "record")} that will never be copied. Look for forgotten producers there.
      <//>`,
    diverged_topic &&
      html`<${Notice}>
        <strong>${name}:</strong> The reversal moved ${counted(diverged_records, "diverged record")} to <a href=${href("topics", diverged_topic, "records")}>${diverged_topic}</a>.
      <//>`,
  ];
}

/** @param {Mirror} mirror */
function purgeNotice({ topics }) {
  const purged = sum(topics.map((topic) => topic.purged_records));
  if (!purged) return null;
  return html`<${Notice}>The mirror skipped ${counted(purged, "record")} that all groups of the source had read before the source purged them.<//>`;
}

/** @param {Mirror} mirror */
function figuresOf(mirror) {
  const throttle = mirror.options.throttle_bytes_per_second;
  return [
    ["Lag in records", lagInRecords(mirror)],
    ["Lag in time", lagInTime(mirror)],
    ["Topics", integer(mirror.topics.length)],
    ["Throttle per broker", throttle === null ? "None" : `${bytes(throttle)}/s`],
  ];
}

/** @param {Mirror} mirror */
function topicTable({ topics }) {
  return table({
    label: "Topics",
    rows: searched(topics, (topic) => topic.name),
    rowKey: (topic) => topic.name,
    empty: html`<${Empty} icon="topics" title="No topic is mirrored yet" />`,
    columns: [
      {
        label: "Topic",
        kind: "wrap",
        sort: (topic) => topic.name,
        cell: (topic) => html`<a href=${href("topics", topic.name)}>${topic.name}</a>`,
      },
      ...PROGRESS_COLUMNS,
      figures("Purged records", (topic) => topic.purged_records, integer),
      figures("Partitions", (topic) => topic.partition_count, integer),
    ],
  });
}

/** @param {Mirror} mirror */
function partitionTable(mirror) {
  return table({
    label: "Partitions",
    prefix: "partitions-",
    rows: searched(partitionsOf(mirror), (row) => row.name),
    rowKey: (row) => row.name,
    columns: [
      { label: "Partition", kind: "wrap", sort: (row) => row.name, cell: (row) => row.name },
      ...PROGRESS_COLUMNS,
      figures("Mirrored end", (row) => row.mirrored_end, integer),
      figures("Source end", (row) => row.source_end, integer),
      figures("Purged records", (row) => row.purged_records, integer),
      figures("Leader", (row) => row.leader, integer),
    ],
  });
}

/** @param {Mirror} mirror */
function skippedTable({ skipped_topics }) {
  return table({
    label: "Topics that are not copied",
    prefix: "skipped-",
    rows: searched(skipped_topics, (topic) => topic.name),
    rowKey: (topic) => topic.name,
    columns: [
      { label: "Topic", kind: "wrap", sort: (topic) => topic.name, cell: (topic) => topic.name },
      { label: "Reason", kind: "wrap", cell: (topic) => sentence(topic.reason) },
    ],
  });
}

/** @param {Mirror} mirror */
function description({ source, synced_at }) {
  return `Source: ${source} · Last sync: ${synced_at === null ? "unknown" : timeToSecond(synced_at)}`;
}

/** @param {Mirror} mirror */
function details(mirror) {
  return html`${failoverCard(mirror)}${partitionProblems(mirror)}${mirror.topics.map(topicNotices)}${purgeNotice(mirror)}
    ${mirror.errors.map((error) => html`<${Notice} tone="warning"><strong>The last sync failed:</strong> ${sentence(error)}<//>`)}
    <${Stats} items=${figuresOf(mirror)} />
    ${conflictCard(mirror)}
    ${mirror.omissions.length > 0 && html`<${Card} title="Not copied" padded>${messageList(mirror.omissions)}<//>`}
    <${Card} title="Topics" actions=${html`<${SearchBox} label="Search topics" />`}>${topicTable(mirror)}<//>
    ${mirror.topics.length > 0 && html`<${Card} title="Partitions">${partitionTable(mirror)}<//>`}
    ${mirror.skipped_topics.length > 0 && html`<${Card} title="Topics that are not copied">${skippedTable(mirror)}<//>`}`;
}

/** @param {{name: string}} props */
export function MirrorPage({ name }) {
  /** @type {import("../core/types.js").Resource<Mirror>} */
  const resource = usePoll(path`/v1/mirrors/${name}`);
  const mirror = resource.data;
  return html`<${Page} title=${name} parent=${["Mirrors", "mirrors"]} badge=${mirror && [stateBadge(mirror), standbyBadge(mirror)]}
    description=${mirror && description(mirror)} actions=${mirror && actions(mirror)}>
    ${loaded(resource, details)}
  <//>`;
}
