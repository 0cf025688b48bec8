/** The list of mirrors, and the columns that it shares with the page of one mirror. */

import { duration, integer, words } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href } from "../core/router.js";
import { Badge, Card, Empty, loaded, Page } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";

/** @typedef {import("../core/types.js").Mirror} Mirror */
/** @typedef {import("../core/types.js").MirrorProgress} Progress */

const EXPLANATION =
  "A mirror copies topics from Kafka or another Trimaran cluster and keeps their offsets, " +
  "for a migration or for a standby cluster.";

/** @type {Record<string, import("../ui/layout.js").Tone>} */
const TONES = { stopped: "danger", paused: "warning", retrying: "warning", mirroring: "ok" };

/** @type {Record<import("../core/types.js").FailoverReadiness["verdict"], import("../ui/layout.js").Tone>} */
export const VERDICT_TONES = { ready: "ok", lossy: "warning", blocked: "danger" };

/** @param {Progress} progress */
export function isWritable({ state }) {
  return state === "promoted" || state === "failed-over";
}

/** @param {Progress} progress */
export function stateBadge({ state }) {
  return html`<${Badge} tone=${TONES[state] ?? "info"}>${words(state)}<//>`;
}

/**
 * A writable topic has no lag, which must look different from a lag that is unknown.
 * @param {Progress} progress
 */
export function lagInRecords(progress) {
  if (isWritable(progress)) return "–";
  return progress.lag_records === null ? "Unknown" : integer(progress.lag_records);
}

/** @param {Progress} progress */
export function lagInTime(progress) {
  if (isWritable(progress)) return "–";
  return progress.lag_ms === null ? "Unknown" : duration(progress.lag_ms / 1000);
}

/** @type {import("../ui/table.js").Column<Progress>[]} */
export const PROGRESS_COLUMNS = [
  { label: "State", sort: (row) => row.state, cell: stateBadge },
  { label: "Lag in records", kind: "number", sort: (row) => row.lag_records, cell: lagInRecords },
  { label: "Lag in time", kind: "number", sort: (row) => row.lag_ms, cell: lagInTime },
];

/** @param {Mirror} mirror */
export function standbyBadge({ options }) {
  return options.standby && html`${" "}<${Badge}>Standby<//>`;
}

/** @param {Mirror} mirror */
function verdictBadge({ failover }) {
  return failover ? html`<${Badge} tone=${VERDICT_TONES[failover.verdict]}>${words(failover.verdict)}<//>` : "–";
}

/** @param {Mirror} mirror */
function nameWithProblems(mirror) {
  const { name, errors, conflicts, topics } = mirror;
  const labels = [
    errors.length > 0 && "Sync errors",
    conflicts.length > 0 && "Offset conflicts",
    topics.some((topic) => isWritable(topic) && topic.lag_records) && "Uncopied records",
  ];
  return html`<a href=${href("mirrors", name)}>${name}</a>${standbyBadge(mirror)}${labels.map((label) => label && html`${" "}<${Badge} tone="warning">${label}<//>`)}`;
}

/** @type {import("../ui/table.js").Column<Mirror>[]} */
const COLUMNS = [
  { label: "Mirror", kind: "wrap", sort: (mirror) => mirror.name, cell: nameWithProblems },
  { label: "Source", kind: "wrap muted", cell: (mirror) => mirror.source },
  ...PROGRESS_COLUMNS,
  { label: "Failover", sort: (mirror) => mirror.failover?.verdict ?? null, cell: verdictBadge },
  figures("Topics", (mirror) => mirror.topics.length, integer),
];

export function MirrorsPage() {
  /** @type {import("../core/types.js").Resource<{mirrors: Mirror[]}>} */
  const list = usePoll("/v1/mirrors");
  const empty = html`<${Empty} icon="copy" title="No mirrors" text=${EXPLANATION}>
    <code>trimaran mirror create NAME --source HOST:PORT</code>
  <//>`;
  return html`<${Page} title="Mirrors">
    <${Card}>
      ${loaded(list, ({ mirrors }) =>
        table({ label: "Mirrors", rows: mirrors, columns: COLUMNS, rowKey: (mirror) => mirror.name, empty }),
      )}
    <//>
  <//>`;
}
