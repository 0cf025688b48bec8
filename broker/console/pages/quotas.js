/** The client quotas. */

import { request } from "../core/api.js";
import { bytes } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { Field, SearchBox, searched, useFields } from "../ui/controls.js";
import { DialogButton, FormDialog } from "../ui/dialog.js";
import { Card, Empty, loaded, Page } from "../ui/layout.js";
import { figures, table } from "../ui/table.js";

/** @typedef {import("../core/types.js").Quota} Quota */
/** @typedef {import("../core/types.js").Int} Int */

/** @type {Record<string, string>} */
const ENTITY_TYPES = { user: "User", "client-id": "Client id", ip: "IP address" };
const ENTITY_OPTIONS = [...Object.entries(ENTITY_TYPES), ["user,client-id", "User and client id"]];

/** @type {{name: string, label: string, unit: string, format: (value: Int) => string, isForIp?: boolean}[]} */
const LIMITS = [
  { name: "producer_byte_rate", label: "Produce", unit: "bytes per second", format: (value) => `${bytes(value)}/s` },
  { name: "consumer_byte_rate", label: "Consume", unit: "bytes per second", format: (value) => `${bytes(value)}/s` },
  { name: "request_percentage", label: "Request time", unit: "percent of one thread", format: (value) => `${value} %` },
  { name: "controller_mutation_rate", label: "Partition changes", unit: "per second", format: (value) => `${value}/s` },
  {
    name: "connection_creation_rate",
    label: "New connections",
    unit: "per second",
    format: (value) => `${value}/s`,
    isForIp: true,
  },
];

/** @param {Quota} quota */
function entityText({ entity }) {
  return entity
    .map(({ entity_type, entity_name }) => `${ENTITY_TYPES[entity_type]} ${entity_name ?? "(default)"}`)
    .join(", ");
}

/** @param {{quota?: Quota}} props Without a quota, the dialog also lets the user choose the entity. */
function QuotaDialog({ quota }) {
  const { values, bind } = useFields(
    /** @type {Record<string, string>} */ ({
      types: quota?.entity.map((part) => part.entity_type).join() ?? "user",
      ...Object.fromEntries(Object.keys(ENTITY_TYPES).map((type) => [type, ""])),
      ...Object.fromEntries(LIMITS.map(({ name }) => [name, String(quota?.values[name] ?? "")])),
    }),
  );
  const types = values.types.split(",");
  const limits = LIMITS.filter(({ isForIp = false }) => isForIp === (values.types === "ip")).map(({ name }) => name);
  const save = async () => {
    const entity = quota?.entity ?? types.map((type) => ({ entity_type: type, entity_name: values[type] || null }));
    const set = Object.fromEntries(limits.filter((name) => values[name]).map((name) => [name, Number(values[name])]));
    const remove = limits.filter((name) => !values[name] && quota?.values[name] !== undefined);
    if (Object.keys(set).length + remove.length === 0) throw new Error("Enter at least one limit.");
    /** @type {Quota[]} */
    const existing = quota ? [] : (await request("GET", "/v1/quotas")).quotas;
    if (existing.some((other) => entityText(other) === entityText({ entity, values: set }))) {
      throw new Error("This entity already has a quota. Edit that one instead.");
    }
    await request("POST", "/v1/quotas", { entity, set, remove });
    return "Saved the quota.";
  };
  const nameField = (/** @type {string} */ type) =>
    html`<${Field} label=${ENTITY_TYPES[type]} placeholder="The default for all" ...${bind(type)} />`;
  return html`<${FormDialog} title=${quota ? entityText(quota) : "Set a quota"} action="Save" onSubmit=${save}>
    ${!quota && html`<div class="field-row"><${Field} label="Applies to" options=${ENTITY_OPTIONS} ...${bind("types")} />${types.map(nameField)}</div>`}
    ${LIMITS.filter(({ name }) => limits.includes(name)).map(
      ({ name, label, unit }) =>
        html`<${Field} key=${name} label="${label} (${unit})" placeholder="No limit" inputmode="decimal" pattern="\\d+(\\.\\d+)?" title="A number" ...${bind(name)} />`,
    )}
  <//>`;
}

/** @param {Quota} quota */
function actions(quota) {
  const entity = entityText(quota);
  const remove = async () => {
    await request("POST", "/v1/quotas", { entity: quota.entity, remove: Object.keys(quota.values) });
    return "Deleted the quota.";
  };
  const confirmation = html`<${FormDialog} title="Delete the quota" action="Delete quota" danger onSubmit=${remove}>
    <p>This removes all limits of: ${entity}.</p>
  <//>`;
  return html`<${DialogButton} label="Edit" ariaLabel="Edit ${entity}" kind="quiet" dialog=${html`<${QuotaDialog} quota=${quota} />`} />
    <${DialogButton} label="Delete" ariaLabel="Delete ${entity}" kind="quiet danger" dialog=${confirmation} />`;
}

/** @type {import("../ui/table.js").Column<Quota>[]} */
const COLUMNS = [
  { label: "Applies to", kind: "wrap", sort: entityText, cell: (quota) => html`<strong>${entityText(quota)}</strong>` },
  ...LIMITS.map(({ name, label, format }) =>
    figures(
      label,
      (/** @type {Quota} */ quota) => quota.values[name],
      (value) => (value === undefined ? "–" : format(value)),
    ),
  ),
  { label: "", cell: actions },
];

export function QuotasPage() {
  /** @type {import("../core/types.js").Resource<{quotas: Quota[]}>} */
  const quotas = usePoll("/v1/quotas", 10_000);
  const create = html`<${DialogButton} label="Set quota" kind="primary" icon="plus" dialog=${html`<${QuotaDialog} />`} />`;
  const empty = html`<${Empty} icon="gauge" title="No quotas yet" text="A quota limits how much of each broker a client may use." />`;
  return html`<${Page} title="Quotas" actions=${quotas.data && create}>
    <${Card}>
      <div class="toolbar"><${SearchBox} label="Search quotas" /></div>
      ${loaded(quotas, ({ quotas }) => table({ label: "Quotas", rows: searched(quotas, entityText), columns: COLUMNS, rowKey: entityText, empty }))}
    <//>
  <//>`;
}
