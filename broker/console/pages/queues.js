/** The list of queues. */

import { duration, integer, sum } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href } from "../core/router.js";
import { SearchBox, searched } from "../ui/controls.js";
import { Badge, Card, Empty, loaded, Page, Stats } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";
import { topicNames } from "./groups.js";

/** @typedef {import("../core/types.js").QueueSummary} QueueSummary */

const EXPLANATION =
  "Any number of workers share a queue, and acknowledge each record by itself. Failed records are retried. " +
  "A queue appears when a worker first receives from a topic, over HTTP or with a Kafka share consumer.";

/** @type {Record<string, [label: string, explanation: string]>} */
export const PROBLEMS = {
  stalled: ["Stalled", "So many records are unfinished that no new one is delivered."],
  discarding: ["Discarding", "Records were discarded within the last hour, because there is no dead-letter topic."],
  expiring: ["Expiring", "Unfinished records were deleted from their topic. Add workers, or raise the retention."],
};

/** @param {QueueSummary} queue */
function nameWithProblems({ group, problems }) {
  const labels = problems.flatMap((problem) => PROBLEMS[problem]?.[0] ?? []);
  return html`<a href=${href("queues", group)}>${group}</a>${labels.map((label) => html`${" "}<${Badge} tone="warning">${label}<//>`)}`;
}

/** @type {import("../ui/table.js").Column<QueueSummary>[]} */
const COLUMNS = [
  { label: "Queue", kind: "wrap", sort: (queue) => queue.group, cell: nameWithProblems },
  { label: "Topics", kind: "wrap muted", cell: topicNames },
  figures("Backlog", (queue) => queue.totals.backlog, integer),
  figures("In flight", (queue) => queue.totals.in_flight, integer),
  figures("Delayed", (queue) => queue.totals.delayed, integer),
  figures("Oldest record", (queue) => queue.totals.oldest_age_seconds, duration),
  figures("Redeliveries", (queue) => queue.totals.redelivered, integer),
  {
    label: "Dead letters",
    kind: "number",
    sort: (queue) => queue.dead_letters?.awaiting_redrive,
    cell: ({ dead_letters }) =>
      dead_letters?.error ? html`<${Badge} tone="warning">Blocked<//>` : integer(dead_letters?.awaiting_redrive),
  },
];

/** @param {QueueSummary[]} queues */
function totals(queues) {
  return [
    ["Queues", integer(queues.length)],
    ["Total backlog", integer(sum(queues.map((queue) => queue.totals.backlog)))],
    ["In flight", integer(sum(queues.map((queue) => queue.totals.in_flight)))],
    ["Delayed", integer(sum(queues.map((queue) => queue.totals.delayed)))],
  ];
}

export function QueuesPage() {
  /** @type {import("../core/types.js").Resource<{queues: QueueSummary[]}>} */
  const list = usePoll("/v1/queues");
  const queues = list.data?.queues ?? [];
  const empty = html`<${Empty} icon="queue" title="No queues yet" text=${EXPLANATION}>
    <code>POST /v1/queues/workers/receive {"topic": "orders"}</code>
  <//>`;
  return html`<${Page} title="Queues">
    ${queues.length > 0 && html`<${Stats} items=${totals(queues)} />`}
    <${Card}>
      <div class="toolbar"><${SearchBox} label="Search queues and their topics" /></div>
      ${loaded(list, ({ queues }) =>
        table({
          label: "Queues",
          defaultOrder: "Queue",
          rows: searched(queues, (queue) => [queue.group, ...queue.topics].join(" ")),
          columns: COLUMNS,
          rowKey: (queue) => queue.group,
          empty,
        }),
      )}
    <//>
  <//>`;
}

/**
 * The queues that read a topic, if there are any.
 * @param {{topic: string}} props
 */
export function TopicQueues({ topic }) {
  /** @type {import("../core/types.js").Resource<{queues: import("../core/types.js").QueueSummary[]}>} */
  const list = usePoll("/v1/queues");
  const rows = (list.data?.queues ?? []).filter((queue) => queue.topics.includes(topic));
  const content = table({ label: "Queues", prefix: "queue-", rows, columns: COLUMNS, rowKey: (queue) => queue.group });
  return rows.length > 0 && html`<${Card} title="Queues">${content}<//>`;
}
