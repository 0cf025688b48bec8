/** Shows the broker's diagnoses: a state, its causes and effects, and the commands that fix it. */

import { sentence } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { v3 } from "../core/session.js";
import { CopyButton } from "./controls.js";
import { loaded } from "./layout.js";

/** @typedef {import("../core/types.js").Explanation} Explanation */

/** This stays true when brokers fail and leave the list. */
let isDevCluster = false;

/**
 * Polls one of the diagnosis routes, with commands for the program that runs the nodes. Several brokers that all
 * listen on loopback are almost certainly run by `trimaran dev`.
 * @template T
 * @param {string} url
 * @param {unknown} [trigger] See {@link usePoll}.
 * @returns {import("../core/types.js").Resource<T>}
 */
export function useDiagnosis(url, trigger) {
  // Unlike the controllers' list, this one is available without a quorum.
  /** @type {import("../core/types.js").Resource<{data: {host: string}[]}>} */
  const { data, error } = usePoll(v3`/brokers`, 60_000);
  isDevCluster ||= data !== undefined && data.data.length > 1 && data.data.every(({ host }) => host === "127.0.0.1");
  return usePoll(data || error ? url + (isDevCluster ? "?process_manager=dev" : "") : null, 2000, trigger);
}

/**
 * A suggestion is advice, or a command that three spaces separate from a remark.
 * @param {{text: string}} props
 */
function Suggestion({ text }) {
  const [command, remark] = text.split("   ");
  if (!/^(trimaran|systemctl|journalctl|docker|kubectl|curl)\b/.test(command)) return html`<p>${sentence(text)}</p>`;
  return html`<div class="row">
    <span class="command"><code>${command}</code><${CopyButton} label="Copy the command" text=${command} /></span>
    ${remark && html`<span class="muted">${remark}</span>`}
  </div>`;
}

/** @param {{explanation: Explanation}} props */
export function ExplanationView({ explanation }) {
  const section = (/** @type {string} */ label, /** @type {unknown[]} */ items) =>
    items.length > 0 && html`<dt>${label}</dt><dd>${items}</dd>`;
  const paragraph = (/** @type {string} */ text) => html`<p>${sentence(text)}</p>`;
  const { state, causes, effects, try: suggestions } = explanation;
  const sections = [
    section("Cause", causes.map(paragraph)),
    section("Effect", effects.map(paragraph)),
    section(
      "Fix",
      suggestions.map((text) => html`<${Suggestion} text=${text} />`),
    ),
  ].filter(Boolean);
  return html`<div class="explanation">
    <strong>${sentence(state)}</strong>
    ${sections.length > 0 && html`<dl>${sections}</dl>`}
  </div>`;
}

/** @param {{url: string}} props One of the `/v1/explain` routes. */
export function LiveExplanation({ url }) {
  /** @type {import("../core/types.js").Resource<Explanation>} */
  const resource = useDiagnosis(url);
  return loaded(resource, (explanation) => html`<${ExplanationView} explanation=${explanation} />`);
}
