/** The deleted topics that can be restored. */

import { path, request } from "../core/api.js";
import { integer, sentence, timestamp } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { searched } from "../ui/controls.js";
import { DialogButton, FormDialog } from "../ui/dialog.js";
import { Card, Notice } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";

/** @typedef {{name: string, topic_id: string, partitions: number, deleted_at: number, expires_at: number}} DeletedTopic */

/**
 * @param {DeletedTopic} topic
 * @param {boolean} replace Whether another topic has taken the name.
 */
function actions({ name, topic_id }, replace) {
  const restore = async () => {
    const { warnings = [] } = await request("POST", path`/v1/deleted-topics/${name}/undelete`, { topic_id, replace });
    return [`Restored ${name}.`, ...warnings.map(sentence)].join(" ");
  };
  const purge = async () => {
    await request("DELETE", path`/v1/deleted-topics/${name}`);
    return `Purged ${name}.`;
  };
  const restoring = html`<${FormDialog} title="Restore the topic" action="Restore" danger=${replace} confirmName=${replace ? name : undefined} onSubmit=${restore}>
    <p><strong>${name}</strong> returns with its records, settings and committed offsets.</p>
    ${replace && html`<${Notice} tone="warning">This deletes the topic that has the name now. Stop its clients first.<//>`}
  <//>`;
  const purging = html`<${FormDialog} title="Purge the topic" action="Purge" danger confirmName=${name} onSubmit=${purge}>
    <${Notice} tone="warning">This permanently removes every deleted topic named <strong>${name}</strong>.<//>
  <//>`;
  return html`<${DialogButton} label="Restore" ariaLabel="Restore ${name}" kind="quiet" dialog=${restoring} />
    <${DialogButton} label="Purge" ariaLabel="Purge ${name}" kind="quiet danger" dialog=${purging} />`;
}

/** @param {{existing: {name: string}[]}} props */
export function DeletedTopics({ existing }) {
  /** @type {import("../core/types.js").Resource<{topics: DeletedTopic[]}>} */
  const deleted = usePoll("/v1/deleted-topics", 5000);
  const rows = searched(deleted.data?.topics ?? [], (topic) => topic.name);
  const isTaken = (/** @type {DeletedTopic} */ topic) => existing.some(({ name }) => name === topic.name);
  const content = table({
    label: "Recently deleted",
    prefix: "deleted-",
    rows,
    rowKey: (topic) => topic.topic_id,
    columns: [
      { label: "Topic", kind: "wrap", cell: (topic) => topic.name },
      figures("Partitions", (topic) => topic.partitions, integer),
      { label: "Deleted", cell: (topic) => timestamp(topic.deleted_at) },
      { label: "Kept until", cell: (topic) => timestamp(topic.expires_at) },
      { label: "", cell: (topic) => actions(topic, isTaken(topic)) },
    ],
  });
  return rows.length > 0 && html`<${Card} title="Recently deleted">${content}<//>`;
}
