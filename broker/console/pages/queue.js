/** One queue: its backlog, dead letters, partitions, members and settings. */

import { path, request } from "../core/api.js";
import { counted, duration, integer } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href, navigate } from "../core/router.js";
import { Field, useFields } from "../ui/controls.js";
import { DialogButton, FormDialog } from "../ui/dialog.js";
import { Card, Empty, loaded, Notice, Page, Stats, Tabs } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";
import { QueueSettings } from "./queue-settings.js";
import { PROBLEMS } from "./queues.js";

/** @typedef {import("../core/types.js").Queue} Queue */

/** The most dead letters that one request may send back. */
const REDRIVE_RECORDS_MAX = 10_000;

/** @param {{name: string}} props */
function DeleteQueueDialog({ name }) {
  const remove = async () => {
    await request("DELETE", path`/v1/queues/${name}`);
    navigate(href("queues"));
    return `Deleted ${name}.`;
  };
  return html`<${FormDialog} title="Delete the queue" action="Delete queue" danger confirmName=${name} onSubmit=${remove}>
    <${Notice} tone="warning">This permanently deletes the queue's progress: which records were acknowledged, and which must be retried.<//>
    <p class="muted">Stop its workers first. Its topics, stored dead letters and settings are kept.</p>
  <//>`;
}

/** @param {{name: string, topic: string}} props */
function RedriveDialog({ name, topic }) {
  const { values, bind } = useFields({ limit: String(REDRIVE_RECORDS_MAX) });
  const redrive = async () => {
    const body = { max_records: Number(values.limit) };
    /** @type {import("../core/types.js").RedriveOutcome} */
    const outcome = await request("POST", path`/v1/queues/${name}/redrive`, body);
    const { requeued, appended, skipped, remaining, kept, kept_cause } = outcome;
    const notes = [
      appended > 0 && `${integer(appended)} appended as copies`,
      skipped > 0 && `${integer(skipped)} skipped`,
      remaining > 0 && `${integer(remaining)} remaining`,
      kept > 0 && `${integer(kept)} kept: ${kept_cause}`,
    ].filter(Boolean);
    return `Sent back ${counted(requeued + appended, "dead letter")}${notes.length > 0 ? ` (${notes.join(", ")})` : ""}.`;
  };
  return html`<${FormDialog} title="Redrive dead letters" action="Redrive" onSubmit=${redrive}>
    <p>The queue's workers receive the records of its dead letters in <code>${topic}</code> again.</p>
    <p class="muted">If a record's topic no longer has it, a copy is appended, which the topic's other consumers also receive.</p>
    <${Field} label="Maximum number of records" type="number" required min="1" max=${REDRIVE_RECORDS_MAX} ...${bind("limit")} />
  <//>`;
}

/** @param {Queue} queue */
function figuresOf({ totals, dead_letters }) {
  return [
    ["Backlog", integer(totals.backlog)],
    ["In flight", integer(totals.in_flight)],
    ["Delayed", integer(totals.delayed)],
    ["Oldest record", duration(totals.oldest_age_seconds)],
    ["Acknowledged", integer(totals.acknowledged)],
    ["Redeliveries", integer(totals.redelivered)],
    ["Dead letters", integer(dead_letters?.awaiting_redrive)],
  ];
}

/** @param {Queue} queue */
function deadLetterWarning({ totals, dead_letters }) {
  if (!dead_letters?.error) return null;
  return html`<${Notice} tone="warning">
    <strong>Dead letters cannot be stored:</strong> ${dead_letters.error}<br />
    The queue keeps ${counted(totals.dead_letters_pending, "record")} until that succeeds.
  <//>`;
}

/** @param {Queue} queue */
function problemWarnings({ partitions }) {
  return Object.entries(PROBLEMS)
    .filter(([problem]) => partitions.some((partition) => partition.problems.includes(problem)))
    .map(([, [label, explanation]]) => html`<${Notice} tone="warning"><strong>${label}:</strong> ${explanation}<//>`);
}

/** @param {Queue} queue */
function deadLetterCard({ group, totals, dead_letters }) {
  const actions =
    dead_letters &&
    html`<a class="button" href=${href("topics", dead_letters.topic, "records")}>Browse dead letters</a>
      <${DialogButton} label="Redrive" kind="primary" dialog=${html`<${RedriveDialog} name=${group} topic=${dead_letters.topic} />`} />`;
  // The broker also omits a dead-letter topic that the user may not describe.
  const destination = dead_letters
    ? html`Rejected records and those at the delivery limit go to <code>${dead_letters.topic}</code>, which has received ${counted(totals.dead_lettered, "record")} from this queue.`
    : html`This queue has no dead-letter topic that you may see. Without one, rejected records and those at the delivery limit are discarded. Set <code>errors.deadletterqueue.topic.name</code> to keep them.`;
  const { discarded, expired } = totals;
  return html`<${Card} title="Dead letters" actions=${actions} padded>
    <p>${destination}</p>
    ${discarded > 0 && html`<p>The queue discarded ${counted(discarded, "record")} while it had no dead-letter topic. While their topic has them, <code>trimaran queue seek --to discarded</code> delivers them again.</p>`}
    ${expired > 0 && html`<p>Retention deleted ${counted(expired, "unfinished record")}.</p>`}
  <//>`;
}

/** @param {Queue} queue */
function partitionTable({ partitions }) {
  /** @param {import("../core/types.js").QueuePartition} row */
  const firstRecord = ({ topic, partition, start_offset }) =>
    html`<a title="Show the records from the first unfinished one" href="${href("topics", topic, "records")}?start=offset&offset=${start_offset}&partition=${partition}">${integer(start_offset)}</a>`;
  return table({
    label: "Partitions",
    rows: partitions,
    rowKey: (row) => `${row.topic}:${row.partition}`,
    empty: html`<${Empty} icon="log" title="No partition has been read yet" />`,
    columns: [
      {
        label: "Topic",
        kind: "wrap",
        sort: (row) => row.topic,
        cell: (row) => html`<a href=${href("topics", row.topic)}>${row.topic}</a>`,
      },
      figures("Partition", (row) => row.partition, String),
      { label: "Start offset", kind: "number", sort: (row) => row.start_offset, cell: firstRecord },
      figures("Backlog", (row) => row.counts.backlog, integer),
      figures("In flight", (row) => row.counts.in_flight, integer),
      figures("Delayed", (row) => row.counts.delayed, integer),
      figures("Oldest record", (row) => row.counts.oldest_age_seconds, duration),
      figures("Redeliveries", (row) => row.counts.redelivered, integer),
      figures("Dead-lettered", (row) => row.counts.dead_lettered, integer),
    ],
  });
}

/** @param {Queue} queue */
function memberTable({ members }) {
  return table({
    label: "Members",
    prefix: "members-",
    rows: members,
    rowKey: (member) => member.member_id,
    empty: html`<${Empty} icon="groups" title="No members" text="No Kafka share consumer is running. HTTP workers are not members." />`,
    columns: [
      {
        label: "Client",
        kind: "wrap",
        sort: (member) => member.client_id,
        cell: (member) => html`<div class="stack">${member.client_id}<small>${member.member_id}</small></div>`,
      },
      { label: "Host", sort: (member) => member.host, cell: (member) => member.host },
      {
        label: "Topics",
        kind: "wrap",
        cell: ({ topics }) => topics.map((topic) => html`<div><a href=${href("topics", topic)}>${topic}</a></div>`),
      },
    ],
  });
}

/** @param {Queue} queue */
function progress(queue) {
  return html`${deadLetterCard(queue)}
    <${Card} title="Partitions">${partitionTable(queue)}<//>
    <${Card} title="Members">${memberTable(queue)}<//>`;
}

/** @param {{name: string, tab: string}} props */
export function QueuePage({ name, tab }) {
  /** @type {import("../core/types.js").Resource<Queue>} */
  const resource = usePoll(path`/v1/queues/${name}`);
  const actions =
    resource.data &&
    html`<${DialogButton} label="Delete queue" kind="danger" dialog=${html`<${DeleteQueueDialog} name=${name} />`} />`;
  const tabs = [
    ["Progress", href("queues", name)],
    ["Settings", href("queues", name, "settings")],
  ];
  return html`<${Page} title=${name} parent=${["Queues", "queues"]} actions=${actions}>
    ${loaded(
      resource,
      (queue) => html`${deadLetterWarning(queue)}${problemWarnings(queue)}
        <${Stats} items=${figuresOf(queue)} />
        <${Tabs} label="Queue" current=${tab} tabs=${tabs} />
        ${tab === "settings" ? html`<${QueueSettings} name=${name} />` : progress(queue)}`,
    )}
  <//>`;
}
