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

/**
 * Returns the voters, with `unreachable` as a further role. Only the leader knows the state of the others.
 * @param {import("../core/types.js").Quorum} quorum
 * @returns {Voter[]}
 */
export function voterStates({ voters, observed_by, leader_id }) {
  return voters.map((voter) => {
    if (voter.controller_id === observed_by) return voter;
    if (observed_by !== leader_id) return { ...voter, role: "unknown" };
    const isReachable = voter.last_contact_ms !== null && voter.last_contact_ms < CONTACT_TIMEOUT_MS;
    return isReachable ? voter : { ...voter, role: "unreachable" };
  });
}

/** @param {{voter: Voter}} props */
export function VoterBadge({ voter: { role } }) {
  const tone = { leader: "info", unreachable: "danger", unknown: "warning" }[role] ?? "neutral";
  return html`<${Badge} tone=${tone}>${words(role)}<//>`;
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
function details(quorum) {
  const { leader_id, observed_by, leader_epoch, high_watermark, snapshot_index } = quorum;
  const stats = [
    ["Leader", leader_id === observed_by ? `Controller ${leader_id}` : "None"],
    ["Epoch", integer(leader_epoch)],
    ["Committed entries", integer(high_watermark)],
    ["Latest snapshot", integer(snapshot_index)],
  ];
  return html`<${Stats} items=${stats} />
    <${Card} title="Voters">${table({ label: "Voters", rows: voterStates(quorum), columns: COLUMNS, rowKey: (voter) => voter.controller_id })}<//>`;
}

export function QuorumPage() {
  /** @type {import("../core/types.js").Resource<import("../core/types.js").Quorum>} */
  const quorum = usePoll("/v1/quorum", 1000);
  return html`<${Page} title="Quorum" description="The controllers that replicate the cluster's metadata.">
    <${Card} padded><${LiveExplanation} url="/v1/explain/quorum" /><//>
    ${loaded(quorum, details)}
  <//>`;
}
