/** The live end of the metadata log. */

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { ApiError, asError, path, request, toJson } from "../core/api.js";
import { timestamp } from "../core/format.js";
import { html } from "../core/html.js";
import { pause, usePoll } from "../core/poll.js";
import { SearchBox, searched } from "../ui/controls.js";
import { Badge, Card, Empty, loaded, Page } from "../ui/layout.js";
import { table } from "../ui/table.js";

/** @typedef {import("../core/types.js").MetadataRecord & {id: string, index: number, timestamp?: number}} Row */
/** @typedef {{rows: Row[], next: number}} LogTail */

const FIRST_ENTRIES = 100;
const ROWS_MAX = 1000;
const WAIT_MS = 5000;

/** The fields that the subject shows, and identifiers that mean nothing to a reader. */
const OMITTED_FIELDS = [
  "topic_id",
  "partition",
  "broker_id",
  "resource_type",
  "resource_name",
  "directories",
  "incarnation_id",
];

/**
 * Reads the entries after `tail`, or the latest ones.
 * @param {LogTail | undefined} tail
 * @param {AbortSignal} signal
 * @returns {Promise<LogTail>}
 */
async function readMore(tail, signal) {
  let from = tail?.next;
  if (from === undefined) {
    /** @type {import("../core/types.js").Quorum} */
    const { high_watermark, log_start } = await request("GET", "/v1/quorum", undefined, signal);
    from = Math.max(log_start, high_watermark - FIRST_ENTRIES);
  }
  /** @type {import("../core/types.js").MetadataLogPage} */
  const page = await request(
    "GET",
    path`/v1/metadata/log?from=${from}&wait_ms=${tail ? WAIT_MS : 0}`,
    undefined,
    signal,
  );
  const added = page.entries.flatMap(({ index, timestamp, records }) =>
    records.map((record, i) => ({ ...record, id: `${index}.${i}`, index, timestamp })),
  );
  // A snapshot replaces entries that have been purged.
  const next = page.snapshot ? page.snapshot.index + 1 : page.next;
  return { rows: [...added.reverse(), ...(tail?.rows ?? [])].slice(0, ROWS_MAX), next };
}

/** @param {boolean} isPaused */
function useLogTail(isPaused) {
  const [resource, setResource] = useState(/** @type {import("../core/types.js").Resource<LogTail>} */ ({}));
  const tail = useRef(/** @type {LogTail | undefined} */ (undefined));
  useLayoutEffect(() => {
    if (isPaused) return;
    const controller = new AbortController();
    const { signal } = controller;
    const follow = async () => {
      while (!signal.aborted) {
        try {
          tail.current = await readMore(tail.current, signal);
          setResource({ data: tail.current });
          await pause(100, signal);
        } catch (error) {
          if (signal.aborted) return;
          setResource({ data: tail.current, error: asError(error) });
          if (error instanceof ApiError && error.status === 403) return;
          await pause(1000, signal);
        }
      }
    };
    follow();
    return () => controller.abort();
  }, [isPaused]);
  return resource;
}

/**
 * @param {Row} row
 * @param {Map<string, string>} topicNames
 */
function subjectOf({ data }, topicNames) {
  if (data.broker_id !== undefined) return `broker ${data.broker_id}`;
  if (data.topic_id === undefined) return [data.resource_type, data.resource_name].join(" ").trim();
  const topic = topicNames.get(data.topic_id) ?? data.topic_id;
  return data.partition === undefined ? topic : `${topic}-${data.partition}`;
}

/** @param {Row} row */
function fieldsOf({ data }) {
  const fields = Object.entries(data).filter(([name]) => !OMITTED_FIELDS.includes(name));
  return fields
    .map(([name, value]) => [name, typeof value === "string" ? value : toJson(value)])
    .filter(([, text]) => text !== "[]");
}

export function MetadataLogPage() {
  const [isPaused, setPaused] = useState(false);
  const log = useLogTail(isPaused);
  /** @type {import("../core/types.js").Resource<import("../core/types.js").TopicsSummary>} */
  const topics = usePoll("/v1/summary/topics?metadata_only", 60_000);
  const content = (/** @type {LogTail} */ { rows }) => {
    const created = rows.filter((row) => row.type === "Topic").map((row) => row.data);
    const names = new Map([...(topics.data?.topics ?? []), ...created].map((topic) => [topic.topic_id, topic.name]));
    return table({
      label: "Metadata log",
      rows: searched(rows, (row) => [row.type, subjectOf(row, names), ...fieldsOf(row).flat()].join(" ")),
      rowKey: (row) => row.id,
      empty: html`<${Empty} icon="log" title="Waiting for changes" />`,
      columns: [
        { label: "Index", kind: "number", cell: (row) => row.index },
        { label: "Time", cell: (row) => timestamp(row.timestamp) },
        { label: "Record", cell: (row) => html`<${Badge}>${row.type}<//>` },
        { label: "Subject", kind: "wrap", cell: (row) => subjectOf(row, names) },
        {
          label: "Fields",
          kind: "wrap",
          cell: (row) =>
            fieldsOf(row).map(
              ([name, text]) => html`<code class="log-field"><span class="muted">${name}=</span>${text}</code> `,
            ),
        },
      ],
    });
  };
  const badge = html`<${Badge} tone=${isPaused ? "neutral" : "ok"}>${isPaused ? "Paused" : "Live"}<//>`;
  const toggle = html`<button type="button" onClick=${() => setPaused(!isPaused)}>${isPaused ? "Resume" : "Pause"}</button>`;
  return html`<${Page} title="Metadata log" description="The latest changes to the cluster, newest first." badge=${badge} actions=${toggle}>
    <${Card}><div class="toolbar"><${SearchBox} label="Search these records" /></div>${loaded(log, content)}<//>
  <//>`;
}
