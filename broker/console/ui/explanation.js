/** Shows the broker's diagnoses: a state, its causes and effects, and the commands that fix it. */

import { sentence } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { CopyButton } from "./controls.js";
import { loaded } from "./layout.js";

/** @typedef {import("../core/types.js").Explanation} Explanation */

/**
 * Returns the query that selects the program for the suggested commands. Several brokers that all listen on
 * loopback are almost certainly run by `trimaran dev`.
 * @param {import("../core/types.js").Broker[]} [brokers]
 */
export function processManagerQuery(brokers = []) {
  const isDev = brokers.length > 1 && brokers.every((broker) => broker.client_address.startsWith("127.0.0.1:"));
  return isDev ? "?process_manager=dev" : "";
}

/**
 * A suggestion is advice, or a command that three spaces separate from a remark.
 * @param {{text: string}} props
 */
function Suggestion({ text }) {
  const [command, remark] = text.split("   ");
  if (!/^(trimaran|systemctl|journalctl|curl)\b/.test(command)) return html`<p>${sentence(text)}</p>`;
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
  /** @type {import("../core/types.js").Resource<{brokers: import("../core/types.js").Broker[]}>} */
  const { data, error } = usePoll("/v1/brokers", 60_000);
  /** @type {import("../core/types.js").Resource<Explanation>} */
  const resource = usePoll(data || error ? url + processManagerQuery(data?.brokers) : null);
  return loaded(resource, (explanation) => html`<${ExplanationView} explanation=${explanation} />`);
}
