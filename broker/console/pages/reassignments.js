/** The reassignments in progress. */

import { path, request } from "../core/api.js";
import { bytes, duration } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href } from "../core/router.js";
import { v3 } from "../core/session.js";
import { Dialog, DialogButton, FormDialog } from "../ui/dialog.js";
import { LiveExplanation } from "../ui/explanation.js";
import { Card, Empty, loaded, Meter, Page } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";

/** @typedef {import("../core/types.js").Reassignment} Reassignment */

/** @param {Reassignment} move */
function nameOf({ topic_name, partition_id }) {
  return `${topic_name}-${partition_id}`;
}

/** @param {Reassignment} move */
function progress(move) {
  if (!move.bytes_total) return html`<span class="muted">Waiting for the new replicas</span>`;
  const copied = Math.max(0, Number(move.bytes_total) - Number(move.bytes_left ?? move.bytes_total));
  return html`<div class="row">
    <${Meter} label="Progress of ${nameOf(move)}" fraction=${copied / Number(move.bytes_total)} />
    <span class="muted">${bytes(copied)} of ${bytes(move.bytes_total)}</span>
  </div>`;
}

/** @param {Reassignment} move */
function actions(move) {
  const { topic_name, partition_id } = move;
  const name = nameOf(move);
  const cancel = async () => {
    await request("DELETE", v3`/topics/${topic_name}/partitions/${partition_id}/reassignment`);
    return `Cancelled the reassignment of ${name}.`;
  };
  const url = path`/v1/explain/topics/${topic_name}/partitions/${partition_id}/reassignment`;
  const explanation = html`<${Dialog} title=${name} kind="wide"><div class="dialog-body"><${LiveExplanation} url=${url} /></div><//>`;
  const confirmation = html`<${FormDialog} title="Cancel the reassignment" action="Cancel reassignment" danger onSubmit=${cancel}>
    <p>${name} stays on its old brokers, and the partial copies are deleted.</p>
  <//>`;
  return html`<${DialogButton} label="Explain" ariaLabel="Explain ${name}" kind="quiet" dialog=${explanation} />
    <${DialogButton} label="Cancel" ariaLabel="Cancel ${name}" kind="quiet danger" dialog=${confirmation} />`;
}

/** @type {import("../ui/table.js").Column<Reassignment>[]} */
const COLUMNS = [
  {
    label: "Partition",
    kind: "wrap",
    sort: nameOf,
    cell: (move) => html`<a href=${href("topics", move.topic_name)}>${nameOf(move)}</a>`,
  },
  { label: "From brokers", cell: (move) => move.removing_replicas.join(", ") || "–" },
  { label: "To brokers", cell: (move) => move.adding_replicas.join(", ") || "–" },
  { label: "Progress", sort: (move) => move.bytes_left, cell: progress },
  figures("Time left", (move) => move.seconds_left, duration),
  { label: "", cell: actions },
];

export function ReassignmentsPage() {
  /** @type {import("../core/types.js").Resource<{data: Reassignment[]}>} */
  const moves = usePoll(v3`/topics/-/partitions/-/reassignment`, 1000);
  const empty = html`<${Empty} icon="move" title="No partition is moving" text="Move a partition from its topic's page, or rebalance the cluster.">
    <a class="button" href=${href("rebalance")}>Plan a rebalance</a>
  <//>`;
  return html`<${Page} title="Reassignments" description="Partitions that are being copied to other brokers. They remain available.">
    <${Card}>${loaded(moves, ({ data }) => table({ label: "Reassignments", rows: data, columns: COLUMNS, rowKey: nameOf, empty }))}<//>
  <//>`;
}
