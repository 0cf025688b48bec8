/** The dialogs that create and change topics. */

import { path, request } from "../core/api.js";
import { counted, sum } from "../core/format.js";
import { html } from "../core/html.js";
import { href, navigate } from "../core/router.js";
import { v3 } from "../core/session.js";
import { Field, INTEGER, useFields } from "../ui/controls.js";
import { Dialog, FormDialog } from "../ui/dialog.js";
import { LiveExplanation } from "../ui/explanation.js";
import { Notice } from "../ui/layout.js";

/** @typedef {import("../core/types.js").Topic} Topic */
/** @typedef {import("../core/types.js").Partition} Partition */

/**
 * Parses lines of `name=value`.
 * @param {string} text
 */
function parseSettings(text) {
  const lines = text.split("\n").filter((line) => line.trim() !== "");
  return lines.map((line) => {
    const [, name, value] = /^([^=]+)=(.*)$/.exec(line) ?? [];
    if (name === undefined) throw new Error(`The setting “${line}” must have the form name=value.`);
    return { name: name.trim(), value: value.trim() };
  });
}

export function CreateTopicDialog() {
  const { values, bind } = useFields({ name: "", partitions: "", replicas: "", settings: "" });
  const create = async () => {
    const name = values.name.trim();
    await request("POST", v3`/topics`, {
      topic_name: name,
      partitions_count: values.partitions ? BigInt(values.partitions) : undefined,
      replication_factor: values.replicas ? BigInt(values.replicas) : undefined,
      configs: parseSettings(values.settings),
    });
    navigate(href("topics", name, "records"));
    return `Created ${name}.`;
  };
  return html`<${FormDialog} title="Create a topic" action="Create" onSubmit=${create}>
    <${Field} label="Name" required hint="Letters, digits, dots, hyphens and underscores." ...${bind("name")} />
    <div class="field-row">
      <${Field} label="Partitions" placeholder="Cluster default" ...${INTEGER} ...${bind("partitions")} />
      <${Field} label="Replication factor" placeholder="Cluster default" ...${INTEGER} ...${bind("replicas")} />
    </div>
    <${Field} label="Settings" multiline rows="3" class="mono" placeholder="cleanup.policy=compact"
      hint="Optional. One name=value on each line." ...${bind("settings")} />
  <//>`;
}

/** @param {{topic: Topic}} props */
export function AddPartitionsDialog({ topic }) {
  const current = topic.partitions.length;
  const { values, bind } = useFields({ count: String(current + 1) });
  const add = async () => {
    await request("PATCH", v3`/topics/${topic.name}`, { partitions_count: BigInt(values.count) });
    return `${topic.name} now has ${values.count} partitions.`;
  };
  return html`<${FormDialog} title="Add partitions" action="Add partitions" onSubmit=${add}>
    <${Field} label="Total number of partitions" required hint="${topic.name} has ${current}." ...${INTEGER} ...${bind("count")} />
    <${Notice} tone="warning">Afterwards, most keys map to another partition. Partitions cannot be removed.<//>
  <//>`;
}

/** @param {{topic: Topic, onDeleted: () => void}} props */
export function DeleteRecordsDialog({ topic, onDeleted }) {
  const { values, bind } = useFields({ partition: "", before: "" });
  const chosen = topic.partitions.filter(
    ({ partition }) => values.partition === "" || String(partition) === values.partition,
  );
  // The offsets are those from when the dialog opened, so that no record is deleted that the user has not counted.
  const cuts = chosen.map(({ partition, start_offset, end_offset }) => {
    if (start_offset === null || end_offset === null) return { partition, before: null, count: null };
    const requested =
      values.partition !== "" && /^\d+$/.test(values.before) ? BigInt(values.before) : BigInt(end_offset);
    const before = requested < end_offset ? requested : BigInt(end_offset);
    return { partition, before, count: before > start_offset ? before - BigInt(start_offset) : 0n };
  });
  const total = sum(cuts.map((cut) => cut.count));
  const remove = async () => {
    const requests = cuts
      .filter((cut) => cut.count)
      .map(({ partition, before }) =>
        request("POST", v3`/topics/${topic.name}/partitions/${partition}:truncate`, { before_offset: before }),
      );
    const failures = (await Promise.allSettled(requests)).filter((result) => result.status === "rejected");
    onDeleted();
    if (failures.length > 0) {
      const extent = `${failures.length} of ${counted(requests.length, "partition")}`;
      throw new Error(`The deletion failed for ${extent}: ${failures[0].reason.message}`);
    }
    return `Deleted ${counted(total ?? 0, "record")} from ${topic.name}.`;
  };
  const options = [
    ["", "All partitions"],
    ...topic.partitions.map(({ partition }) => [String(partition), `Partition ${partition}`]),
  ];
  return html`<${FormDialog} title="Delete records" action="Delete records" danger confirmName=${topic.name} disabled=${!total} onSubmit=${remove}>
    <div class="field-row">
      <${Field} label="Partition" options=${options} ...${bind("partition")} />
      <${Field} label="Before offset" placeholder="The current end" disabled=${values.partition === ""} ...${INTEGER} ...${bind("before")}
        value=${values.partition === "" ? "" : values.before} />
    </div>
    <${Notice} tone="warning">
      ${total === null ? "A partition has no reachable leader. Choose another one." : `This permanently deletes ${counted(total, "record")}.`}
    <//>
  <//>`;
}

/** @param {{topic: Topic}} props */
export function DeleteTopicDialog({ topic }) {
  const remove = async () => {
    await request("DELETE", v3`/topics/${topic.name}`);
    navigate(href("topics"));
    return `Deleted ${topic.name}.`;
  };
  return html`<${FormDialog} title="Delete the topic" action="Delete topic" danger confirmName=${topic.name} onSubmit=${remove}>
    <${Notice} tone="warning">This deletes <strong>${topic.name}</strong> and all its records. It can be restored only during the grace period, and only if the disks have space.<//>
  <//>`;
}

/** @param {{topic: string, partition: Partition}} props */
export function MoveDialog({ topic, partition }) {
  const current = partition.replicas.filter((broker) => !partition.removing_replicas.includes(broker));
  const { values, bind } = useFields({ replicas: current.join(", ") });
  const replicas = (values.replicas.match(/\d+/g) ?? []).map(BigInt);
  const name = `${topic}-${partition.partition}`;
  const move = async () => {
    await request("POST", v3`/topics/${topic}/partitions/${partition.partition}/reassignment`, { replicas });
    return `Started the reassignment of ${name}.`;
  };
  const warning = `This changes the number of replicas from ${current.length} to ${replicas.length}.`;
  return html`<${FormDialog} title="Move ${name}" action="Move" onSubmit=${move}>
    <${Field} label="Brokers" required pattern="[\\d, ]+" title="Broker ids, separated by commas" ...${bind("replicas")}
      hint="The first is the preferred leader. Old replicas are removed once the new ones are in sync." />
    ${replicas.length > 0 && replicas.length !== current.length && html`<${Notice} tone="warning">${warning}<//>`}
  <//>`;
}

/** @param {{topic: string, partition: Partition}} props */
export function ExplainDialog({ topic, partition: { partition } }) {
  return html`<${Dialog} title="${topic}-${partition}" kind="wide">
    <div class="dialog-body"><${LiveExplanation} url=${path`/v1/explain/topics/${topic}/partitions/${partition}`} /></div>
  <//>`;
}
