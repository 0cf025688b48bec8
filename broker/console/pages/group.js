/** One consumer group: its lag, offsets and members. */

import { path, request } from "../core/api.js";
import { duration, integer, partialTotal, words } from "../core/format.js";
import { History } from "../core/history.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href, navigate } from "../core/router.js";
import { v3 } from "../core/session.js";
import { Chart } from "../ui/charts.js";
import { DialogButton, FormDialog } from "../ui/dialog.js";
import { Card, Empty, loaded, Notice, Page, Stats } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";
import { GroupBadge, trend } from "./groups.js";
import { ResetOffsetsDialog } from "./reset-offsets.js";

/** @typedef {import("../core/types.js").GroupLag} GroupLag */
/** @typedef {import("../core/types.js").Member} Member */

const recordsHistory = new History(300);
const secondsHistory = new History(300);

/** @param {{name: string}} props */
function DeleteGroupDialog({ name }) {
  const remove = async () => {
    await request("DELETE", v3`/consumer-groups/${name}`);
    navigate(href("groups"));
    return `Deleted ${name}.`;
  };
  return html`<${FormDialog} title="Delete the group" action="Delete group" danger confirmName=${name} onSubmit=${remove}>
    <${Notice} tone="warning">This permanently deletes the group's committed offsets.<//>
  <//>`;
}

/** @param {GroupLag} lag */
function offsetTable({ lags }) {
  /** @param {import("../core/types.js").PartitionLag} row */
  const nextRecord = ({ topic_name, partition_id, current_offset }) =>
    current_offset === null
      ? integer(null)
      : html`<a title="Show the next records" href="${href("topics", topic_name, "records")}?start=offset&offset=${current_offset}&partition=${partition_id}">${integer(current_offset)}</a>`;
  return table({
    label: "Offsets",
    rows: lags,
    rowKey: (row) => `${row.topic_name}:${row.partition_id}`,
    empty: html`<${Empty} icon="log" title="No committed offsets" />`,
    columns: [
      {
        label: "Topic",
        kind: "wrap",
        sort: (row) => row.topic_name,
        cell: (row) => html`<a href=${href("topics", row.topic_name)}>${row.topic_name}</a>`,
      },
      figures("Partition", (row) => row.partition_id, String),
      { label: "Committed offset", kind: "number", sort: (row) => row.current_offset, cell: nextRecord },
      figures("End offset", (row) => row.log_end_offset, integer),
      figures("Lag", (row) => row.lag, integer),
      figures("Lag in time", (row) => row.lag_seconds, duration),
      { label: "Client", kind: "wrap muted", sort: (row) => row.client_id, cell: (row) => row.client_id || "–" },
    ],
  });
}

/** @param {{group: string, member: string}} props */
function RemoveMemberButton({ group, member }) {
  const remove = async () => {
    await request("DELETE", v3`/consumer-groups/${group}/consumers/${member}`);
    return `Removed ${member}.`;
  };
  const confirmation = html`<${FormDialog} title="Remove the member" action="Remove member" danger onSubmit=${remove}>
    <p>The other members get the partitions of ${member}, and receive its uncommitted records again.</p>
  <//>`;
  return html`<${DialogButton} label="Remove" ariaLabel="Remove ${member}" kind="quiet danger" dialog=${confirmation} />`;
}

/**
 * @param {string} group
 * @param {{data: Member[]}} members
 */
function memberTable(group, { data }) {
  const assignment = (/** @type {Member} */ { partitions }) =>
    Object.entries(partitions ?? {}).map(
      ([topic, indexes]) => html`<div><a href=${href("topics", topic)}>${topic}</a> ${indexes.join(", ")}</div>`,
    );
  return table({
    label: "Members",
    prefix: "members-",
    rows: data,
    rowKey: (member) => member.consumer_id,
    empty: html`<${Empty} icon="groups" title="No members" text="No consumer of this group is running." />`,
    columns: [
      {
        label: "Client",
        kind: "wrap",
        sort: (member) => member.client_id,
        cell: ({ client_id, consumer_id, instance_id }) =>
          html`<div class="stack">${client_id}${consumer_id !== client_id && html`<small>${instance_id ?? consumer_id}</small>`}</div>`,
      },
      { label: "Host", sort: (member) => member.host, cell: (member) => member.host },
      { label: "Protocol", cell: (member) => member.protocol },
      { label: "Assignment", kind: "wrap", cell: assignment },
      { label: "", cell: (member) => html`<${RemoveMemberButton} group=${group} member=${member.consumer_id} />` },
    ],
  });
}

/** @param {{name: string, group: import("../core/types.js").Group, lag: import("../core/types.js").Resource<GroupLag>}} props */
function GroupDetails({ name, group, lag }) {
  /** @type {import("../core/types.js").Resource<{data: Member[]}>} */
  const members = usePoll(v3`/consumer-groups/${name}/consumers`);
  // The totals omit the partitions whose leaders do not respond, so they would fall during an outage.
  const isKnown = lag.data?.lags.every((row) => row.current_offset === null || row.lag !== null);
  const isIncomplete = lag.data?.is_incomplete;
  const isMeasured = isKnown && !(isIncomplete && !lag.data?.total_lag);
  const { measured_at = 0, total_lag = null, max_lag_seconds = null } = (isMeasured && lag.data) || {};
  const records = recordsHistory.record(name, measured_at, total_lag);
  const seconds = secondsHistory.record(name, measured_at, max_lag_seconds);
  const stats = [
    ["Lag", partialTotal(total_lag, isIncomplete)],
    ["Lag in time", duration(max_lag_seconds)],
    ["Trend", trend(records)],
    ["Members", integer(group.members_count)],
    ["Protocol", words(group.type)],
  ];
  return html`<${Stats} items=${stats} />
    <div class="columns">
      <${Card} title="Lag in records"><${Chart} series=${[{ label: "All partitions", samples: records }]} format=${integer} /><//>
      <${Card} title="Lag in time"><${Chart} series=${[{ label: "Oldest unread record", samples: seconds }]} base=${60} format=${duration} /><//>
    </div>
    <${Card} title="Offsets">${loaded(lag, offsetTable)}<//>
    <${Card} title="Members">${loaded(members, (members) => memberTable(name, members))}<//>`;
}

/** @param {{name: string}} props */
export function GroupPage({ name }) {
  /** @type {import("../core/types.js").Resource<import("../core/types.js").Group>} */
  const group = usePoll(v3`/consumer-groups/${name}`);
  /** @type {import("../core/types.js").Resource<GroupLag>} */
  const lag = usePoll(path`/v1/groups/${name}/lag`);
  const actions =
    group.data &&
    html`<${DialogButton} label="Delete group" kind="danger" dialog=${html`<${DeleteGroupDialog} name=${name} />`} />
      ${lag.data && lag.data.lags.length > 0 && html`<${DialogButton} label="Reset offsets" kind="primary" dialog=${html`<${ResetOffsetsDialog} name=${name} />`} />`}`;
  const badge = group.data && html`<${GroupBadge} state=${group.data.state} />`;
  return html`<${Page} title=${name} parent=${["Consumer groups", "groups"]} badge=${badge} actions=${actions}>
    ${loaded(group, (group) => html`<${GroupDetails} name=${name} group=${group} lag=${lag} />`)}
  <//>`;
}
