/** The dialogs that check, register and delete schemas, and set compatibility levels. */

import { useState } from "preact/hooks";
import { asError, path, request } from "../core/api.js";
import { sentence, words } from "../core/format.js";
import { html } from "../core/html.js";
import { href, navigate, setQuery } from "../core/router.js";
import { formatReferences, parseReferences, SCHEMA_TYPES, schemaText } from "../core/schemas.js";
import { Field, useFields } from "../ui/controls.js";
import { FormDialog } from "../ui/dialog.js";
import { Notice } from "../ui/layout.js";

/** @type {Record<string, string>} */
const LEVELS = {
  BACKWARD: "A new schema must read the data of the latest version. Upgrade the consumers first.",
  BACKWARD_TRANSITIVE: "A new schema must read the data of all versions. Upgrade the consumers first.",
  FORWARD: "The latest version must read the data of a new schema. Upgrade the producers first.",
  FORWARD_TRANSITIVE: "All versions must read the data of a new schema. Upgrade the producers first.",
  FULL: "A new schema and the latest version must read each other's data.",
  FULL_TRANSITIVE: "A new schema and every version must read each other's data.",
  NONE: "Any valid schema is accepted.",
};

/** @param {string[]} problems */
function verdict(problems) {
  if (problems.length === 0) return html`<${Notice} tone="ok">The schema is compatible.<//>`;
  return html`<${Notice} tone="danger">
    <strong>The schema would be rejected.</strong>
    <ul>${problems.map((problem) => html`<li>${sentence(problem)}</li>`)}</ul>
  <//>`;
}

/** @param {{base?: import("../core/types.js").SubjectVersion}} props Without a version to start from, the dialog asks for the subject. */
export function RegisterDialog({ base }) {
  const { values, bind } = useFields({
    subject: base?.subject ?? "",
    schemaType: base?.schemaType ?? "AVRO",
    schema: base ? schemaText(base) : "",
    references: formatReferences(base?.references ?? []),
  });
  const [checked, setChecked] = useState(/** @type {{values: object, problems: string[]} | null} */ (null));
  const body = () => ({
    schemaType: values.schemaType,
    schema: values.schema,
    references: parseReferences(values.references),
    // The registry does not inherit these, and clients may rely on the rules to encrypt fields.
    metadata: base?.metadata,
    ruleSet: base?.ruleSet,
  });
  const check = async () => {
    try {
      const url = path`/compatibility/subjects/${values.subject}/versions?verbose=true`;
      setChecked({ values, problems: (await request("POST", url, body())).messages });
    } catch (error) {
      setChecked({ values, problems: [asError(error).message] });
    }
  };
  const register = async () => {
    setChecked(null);
    const { id, version } = await request("POST", path`/subjects/${values.subject}/versions`, body());
    navigate(`${href("schemas", values.subject)}?version=${version}`);
    return `The schema is version ${version} of ${values.subject}, with the id ${id}.`;
  };
  return html`<${FormDialog} title=${base ? `New version of ${base.subject}` : "Register a schema"} kind="wide" action="Register" onSubmit=${register}>
    <div class="field-row">
      ${!base && html`<${Field} label="Subject" required placeholder="orders-value" ...${bind("subject")} />`}
      <${Field} label="Format" options=${Object.entries(SCHEMA_TYPES)} ...${bind("schemaType")} />
    </div>
    <${Field} label="Schema" multiline required class="mono" rows="14" ...${bind("schema")} />
    <${Field} label="References" multiline class="mono" rows="2" hint="One on each line, as NAME=SUBJECT:VERSION." ...${bind("references")} />
    <div class="row">
      <button type="button" disabled=${!values.subject || !values.schema} onClick=${check}>Check compatibility</button>
    </div>
    ${checked?.values === values && verdict(checked.problems)}
  <//>`;
}

/** @param {{subject?: string, level: string}} props Without a subject, the dialog sets the registry's default. */
export function LevelDialog({ subject, level }) {
  const { values, bind } = useFields({ level });
  const url = subject ? path`/config/${subject}` : "/config";
  const save = async () => {
    if (values.level) {
      await request("PUT", url, { compatibility: values.level });
      return `Set the compatibility level to ${words(values.level)}.`;
    }
    await request("PUT", url, { compatibility: null });
    return `${subject} follows the default level.`;
  };
  const options = Object.keys(LEVELS).map((name) => [name, words(name)]);
  if (subject) options.unshift(["", "Default"]);
  return html`<${FormDialog} title=${subject ? `Compatibility of ${subject}` : "Default compatibility"} action="Save" onSubmit=${save}>
    <${Field} label="Level" options=${options} hint=${LEVELS[values.level] ?? "The subject follows the registry's default level."} ...${bind("level")} />
  <//>`;
}

/**
 * @param {object} props
 * @param {string} props.subject
 * @param {number} [props.version] By default, all versions are deleted.
 * @param {boolean} props.permanent
 * @param {boolean} [props.isOnlyVersion]
 */
export function DeleteSchemaDialog({ subject, version, permanent, isOnlyVersion }) {
  const [name, url] = version
    ? [`version ${version} of ${subject}`, path`/subjects/${subject}/versions/${version}`]
    : [subject, path`/subjects/${subject}`];
  const remove = async () => {
    await request("DELETE", `${url}?permanent=${permanent}`);
    if (!version || (permanent && isOnlyVersion)) navigate(href("schemas"));
    else setQuery({ version: permanent ? null : String(version), compare: null });
    return permanent ? `Deleted ${name} permanently.` : `Deleted ${name}.`;
  };
  const effect = permanent
    ? "Records that were written with a deleted schema can no longer be decoded, unless another subject has it too. This cannot be undone."
    : "Deleted versions no longer count in compatibility checks. Records that were written with them can still be decoded.";
  return html`<${FormDialog} title="Delete ${name}" action=${permanent ? "Delete permanently" : "Delete"} danger
    confirmName=${permanent || !version ? subject : undefined} onSubmit=${remove}>
    <${Notice} tone="warning">${effect}<//>
  <//>`;
}
