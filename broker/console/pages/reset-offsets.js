/** The dialog that resets a group's offsets. It commits exactly the offsets that its preview shows. */

import { useLayoutEffect, useState } from "preact/hooks";
import { asError, path, request } from "../core/api.js";
import { counted, inputTime, integer } from "../core/format.js";
import { html } from "../core/html.js";
import { refreshStore, usePoll } from "../core/poll.js";
import { v3 } from "../core/session.js";
import { useStore } from "../core/store.js";
import { search } from "../records/search.js";
import { Field, INTEGER, useFields } from "../ui/controls.js";
import { FormDialog } from "../ui/dialog.js";
import { loaded, Notice } from "../ui/layout.js";
import { table } from "../ui/table.js";

/** @typedef {import("../core/types.js").PartitionLag} PartitionLag */
/** @typedef {{topic: string, to: string, time: string, offset: string, shift: string}} Target */
/** @typedef {Pick<PartitionLag, "topic_name" | "partition_id" | "current_offset"> & {next: bigint}} Change */

const PREVIEW_DELAY_MS = 150;

const TARGETS = [
  ["earliest", "The earliest offset"],
  ["latest", "The latest offset"],
  ["time", "A time"],
  ["offset", "An offset"],
  ["shift", "The current offset, shifted"],
];

/** @param {Target} target */
function isComplete({ to, time, offset, shift }) {
  if (to === "time") return !Number.isNaN(Date.parse(time));
  return to === "offset" ? /^\d+$/.test(offset) : to !== "shift" || /^[+-]?\d+$/.test(shift);
}

/**
 * Returns a partition's new offset, within its range. For a time, the range starts at that time.
 * @param {Target} target
 * @param {import("../core/types.js").Int | null} current
 * @param {import("../core/types.js").OffsetRange} range
 */
function newOffset({ to, offset, shift }, current, { start, end }) {
  let requested = BigInt(to === "latest" ? end : start);
  if (to === "offset") requested = BigInt(offset);
  if (to === "shift") requested = BigInt(current ?? start) + BigInt(shift);
  return requested < start ? BigInt(start) : requested > end ? BigInt(end) : requested;
}

/**
 * @param {Target} target
 * @param {PartitionLag[]} partitions
 * @param {AbortSignal} signal
 */
async function plan(target, partitions, signal) {
  const from_time = target.to === "time" ? Date.parse(target.time) : undefined;
  /** @type {Change[]} */
  const changes = [];
  for (const topic of target.topic ? [target.topic] : new Set(partitions.map((row) => row.topic_name))) {
    const { ranges, errors } = await search(topic, { from_time, limit: 0 }, signal);
    if (errors.length > 0)
      throw new Error(`The offsets of ${topic}-${errors[0].partition} are unknown: ${errors[0].message}`);
    const committed = new Map(
      partitions.filter((row) => row.topic_name === topic).map((row) => [row.partition_id, row.current_offset]),
    );
    for (const range of ranges) {
      const current_offset = committed.get(range.partition) ?? null;
      // A partition without a commit has no offset to shift.
      if (current_offset === null && target.to === "shift") continue;
      const next = newOffset(target, current_offset, range);
      changes.push({ topic_name: topic, partition_id: range.partition, current_offset, next });
    }
  }
  return changes;
}

/** @param {Change} change */
function effect({ current_offset, next }) {
  if (current_offset === null) return "First commit";
  const distance = next - BigInt(current_offset);
  if (distance === 0n) return html`<span class="muted">No change</span>`;
  return distance > 0n
    ? html`<span class="toned warning">Skips ${integer(distance)}</span>`
    : `Repeats ${integer(-distance)}`;
}

/** @param {Change[]} changes */
function previewTable(changes) {
  return table({
    label: "Preview",
    prefix: "preview-",
    rows: changes,
    rowKey: (row) => `${row.topic_name}:${row.partition_id}`,
    columns: [
      { label: "Partition", kind: "wrap", cell: (row) => `${row.topic_name}-${row.partition_id}` },
      { label: "Current offset", kind: "number", cell: (row) => integer(row.current_offset) },
      { label: "New offset", kind: "number", cell: (row) => html`<strong>${integer(row.next)}</strong>` },
      { label: "Effect", cell: effect },
    ],
  });
}

/** @param {{name: string}} props */
export function ResetOffsetsDialog({ name }) {
  /** @type {import("../core/types.js").Resource<import("../core/types.js").Group>} */
  const group = usePoll(v3`/consumer-groups/${name}`);
  /** @type {import("../core/types.js").Resource<import("../core/types.js").GroupLag>} */
  const lag = usePoll(path`/v1/groups/${name}/lag`);
  const partitions = lag.data?.lags ?? [];
  const { values, bind } = useFields({
    topic: "",
    to: "earliest",
    time: inputTime(Date.now() - 3_600_000),
    offset: "0",
    shift: "-10",
  });
  const [preview, setPreview] = useState(/** @type {import("../core/types.js").Resource<Change[]>} */ ({}));
  const refreshes = useStore(refreshStore);
  useLayoutEffect(() => {
    setPreview({});
    if (!isComplete(values)) return;
    const controller = new AbortController();
    const show = (/** @type {typeof preview} */ result) => controller.signal.aborted || setPreview(result);
    const update = () =>
      plan(values, partitions, controller.signal).then(
        (data) => show({ data }),
        (error) => show({ error: asError(error) }),
      );
    const timer = setTimeout(update, PREVIEW_DELAY_MS);
    return () => {
      clearTimeout(timer);
      controller.abort();
    };
  }, [values, partitions.map((row) => row.current_offset).join(), refreshes]);
  const changes = preview.data ?? [];
  const reset = async () => {
    const data = changes.map(({ topic_name, partition_id, next }) => ({ topic_name, partition_id, next_offset: next }));
    await request("PUT", v3`/consumer-groups/${name}/offsets`, { data });
    return `Reset the offsets of ${counted(data.length, "partition")}.`;
  };
  const members = group.data?.members_count ?? 0;
  const topics = [
    ["", "All topics"],
    ...[...new Set(partitions.map((row) => row.topic_name))].map((topic) => [topic, topic]),
  ];
  return html`<${FormDialog} title="Reset offsets" kind="wide" action="Reset offsets" disabled=${members > 0 || changes.length === 0} onSubmit=${reset}>
    ${members > 0 && html`<${Notice} tone="warning">The group has ${counted(members, "member")}. Stop its consumers before you reset its offsets.<//>`}
    <div class="field-row">
      <${Field} label="Topic" options=${topics} ...${bind("topic")} />
      <${Field} label="Reset to" options=${TARGETS} ...${bind("to")} />
      ${values.to === "time" && html`<${Field} label="Time" type="datetime-local" step="1" ...${bind("time")} />`}
      ${values.to === "offset" && html`<${Field} label="Offset" ...${INTEGER} ...${bind("offset")} />`}
      ${values.to === "shift" && html`<${Field} label="Shift by" ...${bind("shift")} />`}
    </div>
    ${isComplete(values) ? html`<div class="card">${loaded(preview, previewTable)}</div>` : html`<p class="muted">Complete the target to see a preview.</p>`}
  <//>`;
}
