/** The subjects of the schema registry. */

import { integer, words } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href, query, ROOT } from "../core/router.js";
import { SCHEMA_TYPES } from "../core/schemas.js";
import { QueryToggle, SearchBox, searched } from "../ui/controls.js";
import { DialogButton } from "../ui/dialog.js";
import { Badge, Card, Empty, loaded, Page } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";
import { LevelDialog, RegisterDialog } from "./subject-dialogs.js";

/** @typedef {import("../core/types.js").SubjectVersion} SubjectVersion */
/** @typedef {{name: string, isDeleted: boolean, latest?: SubjectVersion}} Row */

/** @type {import("../ui/table.js").Column<Row>[]} */
const COLUMNS = [
  {
    label: "Subject",
    kind: "wrap",
    sort: (row) => row.name,
    cell: ({ name, isDeleted }) =>
      html`<div class="row"><a href=${href("schemas", name)}>${name}</a>${isDeleted && html`<${Badge}>Deleted<//>`}</div>`,
  },
  {
    label: "Format",
    sort: (row) => row.latest?.schemaType,
    cell: ({ latest }) => (latest ? SCHEMA_TYPES[latest.schemaType] : "–"),
  },
  figures("Latest version", (row) => row.latest?.version, integer),
  { label: "Schema id", kind: "number", sort: (row) => row.latest?.id, cell: (row) => row.latest?.id ?? "–" },
];

export function SubjectsPage() {
  /** @type {import("../core/types.js").Resource<string[]>} */
  const subjects = usePoll("/subjects", 10_000);
  /** @type {import("../core/types.js").Resource<string[]>} */
  const deleted = usePoll(query().has("deleted") ? "/subjects?deletedOnly=true" : null, 10_000);
  // This response contains the texts, so it is requested rarely. It covers the first 1,000 readable subjects.
  /** @type {import("../core/types.js").Resource<SubjectVersion[]>} */
  const schemas = usePoll("/schemas?latestOnly=true&subjectPrefix=:*:", 60_000);
  /** @type {import("../core/types.js").Resource<{compatibilityLevel: string}>} */
  const config = usePoll("/config", 10_000);
  const level = config.data?.compatibilityLevel;
  const latest = new Map(schemas.data?.map((version) => [version.subject, version]));
  const deletedNames = new Set(deleted.data);
  const rows = [...new Set([...(subjects.data ?? []), ...deletedNames])].map((name) => ({
    name,
    isDeleted: deletedNames.has(name),
    latest: latest.get(name),
  }));
  const actions = html`${level && html`<${DialogButton} label="Default compatibility: ${words(level)}" dialog=${html`<${LevelDialog} level=${level} />`} />`}
    <${DialogButton} label="Register schema" kind="primary" icon="plus" dialog=${html`<${RegisterDialog} />`} />`;
  const empty = html`<${Empty} icon="schema" title="No schemas yet" text="Set schema.registry.url to ${location.origin}${ROOT}. The subjects that you may describe appear here." />`;
  return html`<${Page} title="Schemas" actions=${actions}>
    <${Card}>
      <div class="toolbar"><${SearchBox} label="Search subjects" /><${QueryToggle} label="Show deleted subjects" parameter="deleted" /></div>
      ${loaded(subjects, () =>
        table({
          label: "Subjects",
          defaultOrder: "Subject",
          rows: searched(rows, (row) => row.name),
          columns: COLUMNS,
          rowKey: (row) => row.name,
          empty,
        }),
      )}
    <//>
  <//>`;
}
