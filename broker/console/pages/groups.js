/** The list of consumer groups. */

import { integer, partialTotal, rate, sum, words } from "../core/format.js";
import { History, ratePerSecond } from "../core/history.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href } from "../core/router.js";
import { Sparkline } from "../ui/charts.js";
import { SearchBox, searched } from "../ui/controls.js";
import { Badge, Card, Empty, loaded, Page, Stats, UnreachableBrokers } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";

/** @typedef {import("../core/history.js").Sample} Sample */
/** @typedef {import("../core/types.js").GroupSummary & {samples: Sample[]}} Row */

/** The trend is the change over this many of the latest samples. */
const TREND_SAMPLES = 15;
const LISTED_TOPICS_MAX = 3;

const history = new History(30);

/** @param {{state: string}} props */
export function GroupBadge({ state }) {
  const tone = state === "STABLE" ? "ok" : state === "EMPTY" || state === "DEAD" ? "neutral" : "warning";
  return html`<${Badge} tone=${tone}>${words(state)}<//>`;
}

/**
 * Describes how a lag changes.
 * @param {Sample[]} samples
 */
export function trend(samples) {
  const recent = samples.slice(-TREND_SAMPLES);
  const change = ratePerSecond(recent);
  if (change === null) return html`<span class="muted">–</span>`;
  // The lag of a group that keeps up fluctuates, so a trend needs a start and an end whose ranges do not overlap.
  const third = Math.max(1, Math.floor(recent.length / 3));
  const [start, end] = [recent.slice(0, third), recent.slice(-third)].map((part) => part.map(({ value }) => value));
  const overlaps = Math.min(...end) <= Math.max(...start) && Math.min(...start) <= Math.max(...end);
  if (overlaps) return html`<span class="muted">Steady</span>`;
  return html`<span class="toned ${change > 0 ? "warning" : "ok"}">${change > 0 ? "Rising" : "Falling"} ${rate(Math.abs(change))}</span>`;
}

/** @param {{topics: string[]}} group */
export function topicNames({ topics }) {
  const more = topics.length - LISTED_TOPICS_MAX;
  return `${topics.slice(0, LISTED_TOPICS_MAX).join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
}

/** @type {import("../ui/table.js").Column<Row>[]} */
const COLUMNS = [
  {
    label: "Group",
    kind: "wrap",
    sort: (group) => group.id,
    cell: (group) => html`<a href=${href("groups", group.id)}>${group.id || "(no name)"}</a>`,
  },
  { label: "State", sort: (group) => group.state, cell: (group) => html`<${GroupBadge} state=${group.state} />` },
  { label: "Topics", kind: "wrap muted", cell: topicNames },
  figures("Members", (group) => group.members, integer),
  {
    label: "Lag",
    kind: "number",
    sort: (group) => group.total_lag,
    cell: (group) => partialTotal(group.total_lag, group.is_incomplete),
  },
  {
    label: "Trend",
    kind: "trend",
    sort: (group) => ratePerSecond(group.samples.slice(-TREND_SAMPLES)),
    cell: ({ samples }) => html`<div class="row"><${Sparkline} samples=${samples} />${trend(samples)}</div>`,
  },
];

/** @param {import("../core/types.js").GroupSummary[]} groups */
function totals(groups) {
  const isIncomplete = groups.some((group) => group.is_incomplete && group.topics.length > 0);
  return [
    ["Groups", integer(groups.length)],
    ["With members", integer(groups.filter((group) => group.members > 0).length)],
    ["Members", integer(sum(groups.map((group) => group.members)))],
    ["Total lag", partialTotal(sum(groups.map((group) => group.total_lag)), isIncomplete)],
  ];
}

export function GroupsPage() {
  /** @type {import("../core/types.js").Resource<import("../core/types.js").GroupsSummary>} */
  const summary = usePoll("/v1/summary/groups");
  const groups = summary.data?.groups ?? [];
  const empty = html`<${Empty} icon="groups" title="No consumer groups yet" text="A group appears when a consumer joins it or commits an offset." />`;
  return html`<${Page} title="Consumer groups">
    <${UnreachableBrokers} brokers=${summary.data?.unreachable_brokers ?? []} />
    ${groups.length > 0 && html`<${Stats} items=${totals(groups)} />`}
    <${Card}>
      <div class="toolbar"><${SearchBox} label="Search groups and their topics" /></div>
      ${loaded(summary, ({ groups, measured_at }) => {
        const all = groups.map((group) => ({
          ...group,
          samples: history.record(group.id, measured_at, group.total_lag),
        }));
        const rows = searched(all, (group) => [group.id, ...group.topics].join(" "));
        return table({
          label: "Consumer groups",
          defaultOrder: "Group",
          rows,
          columns: COLUMNS,
          rowKey: (group) => group.id,
          empty,
        });
      })}
    <//>
  <//>`;
}

/**
 * The groups that read a topic. Their lag covers all their topics.
 * @param {{topic: string}} props
 */
export function TopicGroups({ topic }) {
  /** @type {import("../core/types.js").Resource<import("../core/types.js").GroupsSummary>} */
  const summary = usePoll("/v1/summary/groups");
  const empty = html`<${Empty} icon="groups" title="No consumer group reads this topic" />`;
  const content = loaded(summary, ({ groups, measured_at }) => {
    const readers = groups.filter((group) => group.topics.includes(topic));
    const rows = readers.map((group) => ({
      ...group,
      samples: history.record(group.id, measured_at, group.total_lag),
    }));
    return table({ label: "Consumer groups", rows, columns: COLUMNS, rowKey: (group) => group.id, empty });
  });
  return html`<${UnreachableBrokers} brokers=${summary.data?.unreachable_brokers ?? []} /><${Card} title="Consumer groups">${content}<//>`;
}
