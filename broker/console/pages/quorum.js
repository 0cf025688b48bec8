/** The controller quorum and the lag of each voter. */

import { duration, integer, words } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { LiveExplanation } from "../ui/explanation.js";
import { Badge, Card, loaded, Page, Stats } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";

/** @typedef {import("../core/types.js").Voter} Voter */

/** A voter is unreachable after this long without contact, as in `trimaran quorum`. */
const CONTACT_TIMEOUT_MS = 2000;

/** @param {Voter} voter */
export function voterIsReachable({ role, last_contact_ms }) {
  return role === "leader" || (last_contact_ms !== null && last_contact_ms < CONTACT_TIMEOUT_MS);
}

/** @param {{voter: Voter}} props */
export function VoterBadge({ voter }) {
  if (!voterIsReachable(voter)) return html`<${Badge} tone="danger">Unreachable<//>`;
  return html`<${Badge} tone=${voter.role === "leader" ? "info" : "neutral"}>${words(voter.role)}<//>`;
}

/** @type {import("../ui/table.js").Column<Voter>[]} */
const COLUMNS = [
  { label: "Controller", sort: (voter) => voter.controller_id, cell: (voter) => `Controller ${voter.controller_id}` },
  { label: "Role", cell: (voter) => html`<${VoterBadge} voter=${voter} />` },
  { label: "Address", cell: (voter) => voter.address },
  figures("Log end", (voter) => voter.log_end, integer),
  figures("Lag", (voter) => voter.lag, integer),
  figures(
    "Last contact",
    (voter) => voter.last_contact_ms,
    (ms) => (ms === null ? "–" : `${duration(ms / 1000)} ago`),
  ),
];

/** @param {import("../core/types.js").Quorum} quorum */
function details({ leader_id, leader_epoch, high_watermark, snapshot_index, voters }) {
  const stats = [
    ["Leader", leader_id === null ? "None" : `Controller ${leader_id}`],
    ["Epoch", integer(leader_epoch)],
    ["Committed entries", integer(high_watermark)],
    ["Latest snapshot", integer(snapshot_index)],
  ];
  return html`<${Stats} items=${stats} />
    <${Card} title="Voters">${table({ label: "Voters", rows: voters, columns: COLUMNS, rowKey: (voter) => voter.controller_id })}<//>`;
}

export function QuorumPage() {
  /** @type {import("../core/types.js").Resource<import("../core/types.js").Quorum>} */
  const quorum = usePoll("/v1/quorum", 1000);
  return html`<${Page} title="Quorum" description="The controllers that replicate the cluster's metadata.">
    <${Card} padded><${LiveExplanation} url="/v1/explain/quorum" /><//>
    ${loaded(quorum, details)}
  <//>`;
}
