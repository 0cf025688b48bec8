/** The settings of a topic or a broker, with the source of each value. */

import { useEffect, useState } from "preact/hooks";
import { path, request } from "../core/api.js";
import { bytes, duration, integer } from "../core/format.js";
import { html } from "../core/html.js";
import { pause, usePoll } from "../core/poll.js";
import { query } from "../core/router.js";
import { Field, QueryToggle, SearchBox, searched, useFields } from "./controls.js";
import { DialogButton, FormDialog } from "./dialog.js";
import { Badge, Card, Empty, loaded, Notice } from "./layout.js";
import { table } from "./table.js";

/** @typedef {import("../core/types.js").Setting} Setting */
/** @typedef {{url: string, setting: Setting, owner: string, topic?: string}} DialogProps */
/** @typedef {{ms: number, bytes: number}} Limits The retention limits of a partition, which may be infinite. */
/** @typedef {(url: string) => Promise<any>} Getter */

/** @type {Record<string, string>} In the order of precedence. */
const SOURCES = {
  DYNAMIC_TOPIC_CONFIG: "Topic",
  DYNAMIC_BROKER_CONFIG: "Broker",
  DYNAMIC_DEFAULT_BROKER_CONFIG: "Cluster",
  STATIC_BROKER_CONFIG: "Configuration file",
  DEFAULT_CONFIG: "Default",
};

/** Changing one of these can delete records, so the user must type the name of the topic or broker. */
const DESTRUCTIVE = /^(log\.)?(retention\.(ms|minutes|hours|bytes)|cleanup\.policy)$/;

const TYPING_PAUSE_MS = 250;
/** The longest time by which the estimate of deleted records delays a change. */
const ESTIMATE_TIMEOUT_MS = 10_000;
const CONCURRENT_REQUESTS = 4;

/**
 * Returns a duration or a size in larger units, or null.
 * @param {string} name
 * @param {string | null} value
 */
export function readable(name, value) {
  if (value === null || !/^\d{4,15}$/.test(value)) return null;
  if (name.endsWith(".ms")) return duration(Number(value) / 1000);
  return name.endsWith(".bytes") ? bytes(Number(value)) : null;
}

/** @param {DialogProps} props */
function confirmName({ setting, owner }) {
  return DESTRUCTIVE.test(setting.name) ? owner : undefined;
}

/**
 * Returns the limits that become stricter if a topic's setting gets this value. The others are infinite.
 * @param {Setting[]} settings
 * @param {string} name
 * @param {string} value
 * @returns {Limits}
 */
function tightenedLimits(settings, name, value) {
  const before = Object.fromEntries(settings.map((setting) => [setting.name, setting.value ?? ""]));
  const after = { ...before, [name]: value.trim() };
  const limit = (/** @type {Record<string, string>} */ values, /** @type {string} */ key) =>
    values["cleanup.policy"].includes("delete") && /^\+?\d+$/.test(values[key]) ? Number(values[key]) : Infinity;
  const stricter = (/** @type {string} */ key) =>
    limit(after, key) < limit(before, key) ? limit(after, key) : Infinity;
  return { ms: stricter("retention.ms"), bytes: stricter("retention.bytes") };
}

/**
 * Returns the average size of a record in the bucket, by partition.
 * @param {Getter} get
 * @param {import("../core/types.js").Topic} topic
 */
async function remoteRecordSizes(get, topic) {
  /** @type {{topics: {topic_id: string, partitions: import("../core/types.js").Partition[]}[]}} */
  const backup = await get(path`/v1/backup?topic=${topic.name}`);
  const saved = backup.topics.find(({ topic_id }) => topic_id === topic.topic_id);
  if (!saved) throw new Error("the backup does not have this topic yet");
  return new Map(saved.partitions.map((row) => [row.partition, Number(row.bytes) / Math.max(1, offsetCount(row))]));
}

/** @param {import("../core/types.js").Partition} partition */
function offsetCount({ start_offset, end_offset }) {
  return Number(end_offset) - Number(start_offset);
}

/**
 * Describes the deletion if the limits delete more than half of a topic's records, and otherwise returns null.
 * The estimate counts offsets, assumes records of equal size, and ignores partitions without a leader.
 * @param {Getter} get
 * @param {string} name
 * @param {Limits} limits
 */
async function deletionWarning(get, name, limits) {
  const descriptions = [];
  if (limits.ms < Infinity) descriptions.push(duration(limits.ms / 1000));
  if (limits.bytes < Infinity) descriptions.push(`${bytes(limits.bytes)} per partition`);
  if (descriptions.length === 0) return null;
  /** @type {import("../core/types.js").Topic} */
  const topic = await get(path`/v1/summary/topics/${name}`);
  const recordSizes = topic.is_tiered && limits.bytes < Infinity ? await remoteRecordSizes(get, topic) : null;
  const cutoff = topic.measured_at - limits.ms;
  const pending = topic.partitions.filter((row) => offsetCount(row) > 0).values();
  let total = 0;
  let deleted = 0;
  const measurePending = async () => {
    for (const row of pending) {
      const records = offsetCount(row);
      let expired = 0;
      if (cutoff > 0) {
        const { offset } = await get(path`/topics/${name}/partitions/${row.partition}/offsets?timestamp=${cutoff}`);
        expired = Number(offset ?? row.end_offset) - Number(row.start_offset);
      }
      const size = Math.max(Number(row.bytes), records * (recordSizes?.get(row.partition) ?? 0));
      const excess = size > limits.bytes ? Math.floor(records * (1 - limits.bytes / size)) : 0;
      deleted += Math.min(records, Math.max(expired, excess));
      total += records;
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_REQUESTS }, measurePending));
  if (deleted <= total / 2) return null;
  return `A retention of ${descriptions.join(" or ")} permanently deletes about ${integer(deleted)} of ${integer(total)} records.`;
}

/**
 * Estimates what a new value of a topic's setting deletes. A failed estimate does not prevent the change.
 * @param {DialogProps} props
 * @param {string} value
 * @returns {{isPending?: boolean, deletesMost?: boolean, notice?: import("../core/html.js").Content}}
 */
function useDeletionEstimate({ url, setting, topic }, value) {
  const [latest, setLatest] = useState(
    /** @type {{value?: string, warning?: string | null, hasFailed?: boolean}} */ ({}),
  );
  const isNeeded = topic !== undefined && DESTRUCTIVE.test(setting.name) && value !== setting.value;
  useEffect(() => {
    if (!isNeeded) return;
    const controller = new AbortController();
    const signal = AbortSignal.any([controller.signal, AbortSignal.timeout(ESTIMATE_TIMEOUT_MS)]);
    /** @type {Getter} */
    const get = (route) => request("GET", route, undefined, signal);
    const estimate = async () => {
      await pause(TYPING_PAUSE_MS, signal);
      const { data } = await get(url);
      return { warning: await deletionWarning(get, topic, tightenedLimits(data, setting.name, value)) };
    };
    estimate()
      .catch(() => ({ hasFailed: true }))
      .then((result) => controller.signal.aborted || setLatest({ value, ...result }));
    return () => controller.abort();
  }, [isNeeded, url, topic, setting.name, value]);
  if (!isNeeded) return {};
  if (latest.value !== value) return { isPending: true, notice: html`<p class="muted">Estimating the effect…</p>` };
  if (latest.hasFailed)
    return { notice: html`<${Notice} tone="warning">Could not estimate how many records this change deletes.<//>` };
  return latest.warning ? { deletesMost: true, notice: html`<${Notice} tone="danger">${latest.warning}<//>` } : {};
}

/** @param {DialogProps} props */
function EditDialog(props) {
  const { name, value } = props.setting;
  const { values, bind } = useFields({ value: value ?? "" });
  const { isPending, deletesMost, notice } = useDeletionEstimate(props, values.value);
  const save = async () => {
    await request("PUT", props.url + path`/${name}`, { value: values.value });
    return `Changed ${name}.`;
  };
  return html`<${FormDialog} title="Edit ${name}" action=${deletesMost ? "Save and delete records" : "Save"}
    danger=${deletesMost} disabled=${isPending} onSubmit=${save} confirmName=${confirmName(props)}>
    <${Field} label="Value" class="mono" hint=${readable(name, values.value)} ...${bind("value")} />
    ${confirmName(props) && html`<p class="muted">This setting decides which records are deleted.</p>`}
    ${notice}
  <//>`;
}

/** @param {DialogProps} props */
function ResetDialog(props) {
  const { name, source, synonyms } = props.setting;
  const inherited = synonyms.find((synonym) => synonym.source !== source);
  const { isPending, deletesMost, notice } = useDeletionEstimate(props, inherited?.value ?? "");
  const reset = async () => {
    await request("DELETE", props.url + path`/${name}`);
    return `Reset ${name}.`;
  };
  return html`<${FormDialog} title="Reset ${name}" action=${deletesMost ? "Reset and delete records" : "Reset"}
    danger=${deletesMost} disabled=${isPending} onSubmit=${reset} confirmName=${confirmName(props)}>
    <p>The setting returns to its inherited value${inherited?.value && html`, <code>${inherited.value}</code>`}.</p>
    ${notice}
  <//>`;
}

/** @param {{url: string, owner: string, ownSource: string}} props `url` is the v3 `configs` route of `owner`. */
export function Settings({ url, owner, ownSource }) {
  /** @type {import("../core/types.js").Resource<{data: Setting[]}>} */
  const resource = usePoll(url, 10_000);
  const topic = ownSource === "DYNAMIC_TOPIC_CONFIG" ? owner : undefined;
  const isDefault = (/** @type {Setting} */ setting) => setting.source === "DEFAULT_CONFIG";
  const actions = (/** @type {Setting} */ setting) => {
    const button = (/** @type {string} */ label, /** @type {Function} */ dialog) =>
      html`<${DialogButton} label=${label} ariaLabel="${label} ${setting.name}" kind="quiet"
        dialog=${html`<${dialog} url=${url} setting=${setting} owner=${owner} topic=${topic} />`} />`;
    if (setting.is_read_only) return html`<span class="muted">Read-only</span>`;
    return html`${setting.source === ownSource && button("Reset", ResetDialog)}${button("Edit", EditDialog)}`;
  };
  const valueCell = (/** @type {Setting} */ { name, value, is_sensitive }) =>
    html`<code>${is_sensitive ? "••••••" : value}</code> <span class="muted unit">${readable(name, value)}</span>`;
  const sourceCell = (/** @type {Setting} */ setting) =>
    isDefault(setting)
      ? html`<span class="muted">Default</span>`
      : html`<${Badge} tone=${setting.source === ownSource ? "info" : "neutral"}>${SOURCES[setting.source]}<//>`;
  return html`<${Card}>
    <div class="toolbar"><${SearchBox} label="Search settings" /><${QueryToggle} label="Hide defaults" parameter="changed" /></div>
    ${loaded(resource, ({ data }) =>
      table({
        label: "Settings",
        rows: searched(data, (setting) => setting.name).filter(
          (setting) => !(query().has("changed") && isDefault(setting)),
        ),
        defaultOrder: "Source",
        rowKey: (setting) => setting.name,
        empty: html`<${Empty} icon="ok" title="Every setting has its default value" />`,
        columns: [
          { label: "Setting", sort: (setting) => setting.name, cell: (setting) => setting.name },
          { label: "Value", kind: "wrap", cell: valueCell },
          { label: "Source", sort: (setting) => Object.keys(SOURCES).indexOf(setting.source), cell: sourceCell },
          { label: "", cell: actions },
        ],
      }),
    )}
  <//>`;
}
