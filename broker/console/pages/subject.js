/** One subject: its versions, their differences, and its compatibility level. */

import { useMemo } from "preact/hooks";
import { path } from "../core/api.js";
import { diffLines } from "../core/diff.js";
import { counted, integer, words } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href, navigate, query, withQuery } from "../core/router.js";
import { formatReferences, SCHEMA_TYPES, schemaText } from "../core/schemas.js";
import { JsonText } from "../records/fields.js";
import { CopyButton, Field } from "../ui/controls.js";
import { DialogButton } from "../ui/dialog.js";
import { Badge, Card, loaded, Page, Stats } from "../ui/layout.js";
import { DeleteSchemaDialog, LevelDialog, RegisterDialog } from "./subject-dialogs.js";

/** @typedef {import("../core/types.js").SubjectVersion} SubjectVersion */
/** @typedef {import("../core/types.js").Resource<SubjectVersion>} VersionResource */

const INTERVAL_MS = 10_000;

/**
 * @param {string} subject
 * @param {number | undefined} version
 * @returns {VersionResource}
 */
function useVersion(subject, version) {
  return usePoll(version ? path`/subjects/${subject}/versions/${version}?deleted=true` : null, INTERVAL_MS);
}

/** @param {SubjectVersion} version */
function comparedText(version) {
  const references = version.references?.length ? `\n\nReferences:\n${formatReferences(version.references)}` : "";
  return schemaText(version) + references;
}

/** @param {{before: SubjectVersion, after: SubjectVersion}} props */
function Differences({ before, after }) {
  const lines = useMemo(() => diffLines(comparedText(before), comparedText(after)), [before.id, after.id]);
  const count = (/** @type {string} */ kind) => lines.filter((line) => line.kind === kind).length;
  const render = (/** @type {import("../core/diff.js").DiffLine} */ { kind, text }) => {
    if (kind === "same") return `  ${text}\n`;
    return kind === "added"
      ? html`<ins class="ok">${`+ ${text}`}</ins>`
      : html`<del class="danger">${`- ${text}`}</del>`;
  };
  return html`<section class="stack" aria-label="Differences">
    <p class="muted">
      From version ${before.version} to version ${after.version}: ${counted(count("added"), "line")} added, ${integer(count("removed"))} removed.
    </p>
    <pre class="payload diff" tabindex="0">${lines.map(render)}</pre>
  </section>`;
}

/** @param {{version: SubjectVersion}} props */
function Definition({ version }) {
  const { schemaType, schema, references = [] } = version;
  const reference = (/** @type {import("../core/types.js").SchemaReference} */ { name, subject, version }) =>
    html`<dt>${name}</dt><dd><a href="${href("schemas", subject)}?version=${version}">${subject}, version ${version}</a></dd>`;
  return html`<section class="stack" aria-label="Schema">
      <div class="row spread"><small>GUID ${version.guid}</small><${CopyButton} label="Copy the schema" text=${schema} /></div>
      <pre class="payload" tabindex="0">${schemaType === "PROTOBUF" ? schema : html`<${JsonText} text=${schema} />`}</pre>
    </section>
    ${
      references.length > 0 &&
      html`<section class="stack" aria-label="References"><h2>References</h2><dl class="facts">${references.map(reference)}</dl></section>`
    }`;
}

/** @param {{subject: string, all: number[], deleted: Set<number>, selected: number, shown: VersionResource}} props */
function VersionCard({ subject, all, deleted, selected, shown }) {
  const others = all.filter((version) => version !== selected);
  const compared = others.find((version) => String(version) === query().get("compare"));
  const other = useVersion(subject, compared);
  const options = (/** @type {number[]} */ versions, /** @type {string} */ prefix) =>
    versions
      .toReversed()
      .map((version) => [String(version), `${prefix} ${version}${deleted.has(version) ? " (deleted)" : ""}`]);
  const permanent = deleted.has(selected);
  const confirmation = html`<${DeleteSchemaDialog} subject=${subject} version=${selected} permanent=${permanent} isOnlyVersion=${others.length === 0} />`;
  const differences = (/** @type {SubjectVersion[]} */ ...pair) => {
    const [before, after] = pair.sort((a, b) => a.version - b.version);
    return html`<${Differences} before=${before} after=${after} />`;
  };
  return html`<${Card}>
    <div class="toolbar">
      <${Field} label="Version" hideLabel options=${options(all, "Version")} value=${String(selected)}
        onValue=${(/** @type {string} */ version) => navigate(withQuery({ version }))} />
      <${Field} label="Compare with" hideLabel options=${[["", "No comparison"], ...options(others, "Compare with version")]}
        value=${String(compared ?? "")} onValue=${(/** @type {string} */ compare) => navigate(withQuery({ compare }))} />
      <div class="row toolbar-end">
        <${DialogButton} label=${permanent ? "Delete version permanently" : "Delete version"} kind="quiet danger" dialog=${confirmation} />
      </div>
    </div>
    <div class="card-body">
      ${loaded(shown, (version) =>
        compared ? loaded(other, (other) => differences(version, other)) : html`<${Definition} version=${version} />`,
      )}
    </div>
  <//>`;
}

/** @param {{name: string}} props */
export function SubjectPage({ name }) {
  const requested = query().get("version");
  /** @type {import("../core/types.js").Resource<number[]>} */
  const versions = usePoll(path`/subjects/${name}/versions?deleted=true`, INTERVAL_MS);
  /** @type {import("../core/types.js").Resource<number[]>} */
  const deletedVersions = usePoll(path`/subjects/${name}/versions?deletedOnly=true`, INTERVAL_MS);
  /** @type {import("../core/types.js").Resource<{compatibilityLevel: string}>} */
  const config = usePoll(path`/config/${name}?defaultToGlobal=true`, INTERVAL_MS);
  const level = config.data?.compatibilityLevel;
  const all = (deletedVersions.data && versions.data) ?? [];
  const deleted = new Set(deletedVersions.data);
  const live = all.filter((version) => !deleted.has(version));
  const selected = all.find((version) => String(version) === requested) ?? live.at(-1) ?? all.at(-1);
  const resource = useVersion(name, selected);
  const shown = resource.data;
  const isDeleted = all.length > 0 && live.length === 0;
  const actions =
    selected &&
    html`<${DialogButton} label=${isDeleted ? "Delete subject permanently" : "Delete subject"} kind="danger"
        dialog=${html`<${DeleteSchemaDialog} subject=${name} permanent=${isDeleted} />`} />
      ${level && html`<${DialogButton} label="Set compatibility" dialog=${html`<${LevelDialog} subject=${name} level=${level} />`} />`}
      ${shown && html`<${DialogButton} label="New version" kind="primary" icon="plus" dialog=${html`<${RegisterDialog} base=${shown} />`} />`}`;
  const figures = [
    ["Format", shown ? SCHEMA_TYPES[shown.schemaType] : "–"],
    ["Schema id", shown?.id ?? "–"],
    ["Versions", integer(live.length)],
    ["Compatibility", level ? words(level) : "–"],
  ];
  return html`<${Page} title=${name} parent=${["Schemas", "schemas"]} badge=${isDeleted && html`<${Badge}>Deleted<//>`} actions=${actions}>
    ${loaded(
      { data: selected, error: versions.error ?? deletedVersions.error },
      (selected) => html`<${Stats} items=${figures} />
        <${VersionCard} subject=${name} all=${all} deleted=${deleted} selected=${selected} shown=${resource} />`,
    )}
  <//>`;
}
