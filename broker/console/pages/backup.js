/** The backup in the cluster's bucket, and how many records of each topic are not uploaded yet. */

import { ApiError } from "../core/api.js";
import { bytes, integer, sentence, sum, timestamp, words } from "../core/format.js";
import { html } from "../core/html.js";
import { refresh, usePoll } from "../core/poll.js";
import { href } from "../core/router.js";
import { Badge, Card, Empty, loaded, Notice, Page, Stats } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";

/** @typedef {import("../core/types.js").Backup} Backup */
/** @typedef {import("../core/types.js").BackupTopic} BackupTopic */
/** @typedef {import("../core/types.js").TopicSummary} TopicSummary */
/** @typedef {BackupTopic & {live?: TopicSummary}} Row */

/** A poll reads the manifest of every partition, and object stores charge for each request. */
const INTERVAL_MS = 30_000;

const EXPLANATION =
  "With a bucket in S3, Google Cloud Storage or Azure, topics can keep more records than the brokers' disks hold, " +
  "and a lost cluster can be restored. Give all brokers this setting, or try it with trimaran dev --tiered.";

/** @type {Record<string, string>} */
const RECORDS = { tiered: "Tiered", copied: "Copied", none: "Not backed up" };

/** @param {import("../core/types.js").Int | null} milliseconds */
function time(milliseconds) {
  return milliseconds === null ? "Never" : timestamp(milliseconds).slice(0, 19);
}

/**
 * Returns the number of committed offsets that the bucket lacks, or null if that is unknown or nothing is uploaded.
 * @param {Row} topic
 */
function uploadLag({ records, partitions, live }) {
  if (records === "none" || !live || live.end_offsets === null || live.records === null) return null;
  const uploaded = sum(partitions.map((row) => row.uploaded_end_offset ?? row.end_offset)) ?? 0n;
  const lag = Number(BigInt(live.end_offsets) - uploaded);
  // The two responses are not simultaneous, and records that expired before their upload are no lag.
  return Math.max(0, Math.min(lag, Number(live.records)));
}

/** @param {Row} topic */
function completeAt({ records, partitions }) {
  if (records === "none") return "–";
  const times = partitions.flatMap((row) => (row.complete_at === null ? [] : [Number(row.complete_at)]));
  return time(times.length > 0 ? Math.min(...times) : null);
}

/** @param {Row} topic */
function nameWithState({ name, state, partitions, live }) {
  return html`<div class="row">
    ${live ? html`<a href=${href("topics", name)}>${name}</a>` : name}
    ${state !== "live" && html`<${Badge}>${words(state)}<//>`}
    ${partitions.some((row) => row.error) && html`<${Badge} tone="danger">Damaged<//>`}
  </div>`;
}

/** @param {BackupTopic[]} topics */
function size(topics) {
  return sum(topics.flatMap((topic) => topic.partitions.map((row) => row.bytes)));
}

/** @type {import("../ui/table.js").Column<Row>[]} */
const COLUMNS = [
  { label: "Topic", kind: "wrap", sort: (topic) => topic.name, cell: nameWithState },
  {
    label: "Records",
    sort: (topic) => topic.records,
    cell: ({ records }) => html`<${Badge} tone=${records === "none" ? "warning" : "ok"}>${RECORDS[records]}<//>`,
  },
  figures("Size in the bucket", (topic) => size([topic]), bytes),
  figures("Upload lag in records", uploadLag, integer),
  { label: "Last complete upload", kind: "number", cell: completeAt },
];

/**
 * @param {Backup} backup
 * @param {TopicSummary[]} liveTopics
 */
function contentsOf({ is_own, contents, topics }, liveTopics) {
  const live = new Map(liveTopics.map((topic) => [topic.topic_id, topic]));
  const rows = topics.map((topic) => ({ ...topic, live: live.get(topic.topic_id) }));
  const errors = topics.flatMap(({ name, partitions }) =>
    partitions.flatMap(({ partition, error }) => (error ? [`${name}-${partition}: ${error}`] : [])),
  );
  const inconsistency = contents.checkpoint?.inconsistency;
  const stats = [
    ["Metadata saved", time(contents.metadata_at)],
    ["Offsets saved", time(contents.offsets_at)],
    ["Size in the bucket", bytes(size(topics))],
  ];
  const empty = html`<${Empty} icon="topics" title="The backup has no topics" />`;
  return html`${!is_own && html`<${Notice} tone="warning">This is the backup of another cluster, ${contents.cluster}.<//>`}
    ${inconsistency && html`<${Notice} tone="warning">The last checkpoint is inconsistent: ${inconsistency}<//>`}
    ${errors.length > 0 && html`<${Notice} tone="danger">${errors.slice(0, 10).map((error) => html`<p>${error}</p>`)}<//>`}
    <${Stats} items=${stats} />
    <${Card}>${table({ label: "Topics in the backup", rows, columns: COLUMNS, rowKey: (row) => row.topic_id, empty })}<//>`;
}

/** The brokers report their lag without the store, so this remains visible during its outage. */
function Problems() {
  /** @type {import("../core/types.js").Resource<{brokers: import("../core/types.js").BrokerProblems[]}>} */
  const { data } = usePoll("/v1/brokers/problems", 5000);
  return (data?.brokers ?? []).flatMap(({ broker_id, problems }) =>
    problems
      .filter((problem) => problem.kind === "remote-storage")
      .map(
        ({ severity, summary, cause, remedy }) =>
          html`<${Notice} tone=${{ note: "info", degraded: "warning", critical: "danger" }[severity]}>
            <strong>Broker ${broker_id}: ${summary}</strong><p>Cause: ${cause}</p><p>Fix: ${remedy}</p>
          <//>`,
      ),
  );
}

/** @param {Error} error A conflict: the broker has no bucket, or the bucket has no usable backup. */
function unavailable({ message }) {
  if (!message.includes("has no bucket"))
    return html`<${Empty} icon="archive" title="No backup" text=${sentence(message)} />`;
  return html`<${Empty} icon="archive" title="This cluster has no bucket" text=${EXPLANATION}>
    <code>remote.log.storage.url=s3://BUCKET/PREFIX</code>
  <//>`;
}

export function BackupPage() {
  /** @type {import("../core/types.js").Resource<Backup>} */
  const backup = usePoll("/v1/backup", INTERVAL_MS);
  /** @type {import("../core/types.js").Resource<import("../core/types.js").TopicsSummary>} */
  const summary = usePoll("/v1/summary/topics", INTERVAL_MS);
  const { data, error } = backup;
  const actions = html`<button type="button" onClick=${refresh}>Refresh</button>`;
  return html`<${Page} title="Backup" description=${data?.url} actions=${actions}>
    <${Problems} />
    ${
      !data && error instanceof ApiError && error.status === 409
        ? html`<${Card}>${unavailable(error)}<//>`
        : loaded(backup, (status) => contentsOf(status, summary.data?.topics ?? []))
    }
  <//>`;
}
