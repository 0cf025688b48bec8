/** The access control lists. */

import { request } from "../core/api.js";
import { words } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { session, v3 } from "../core/session.js";
import { Field, SearchBox, searched, useFields } from "../ui/controls.js";
import { DialogButton, FormDialog } from "../ui/dialog.js";
import { Badge, Card, Empty, loaded, Notice, Page } from "../ui/layout.js";
import { table } from "../ui/table.js";

/** @typedef {import("../core/types.js").Acl} Acl */

/** @type {Record<string, string[]>} The operations that apply to each type of resource. */
const OPERATIONS = {
  TOPIC: ["READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS", "ALL"],
  GROUP: ["READ", "DELETE", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS", "ALL"],
  TRANSACTIONAL_ID: ["WRITE", "DESCRIBE", "ALL"],
  SUBJECT: ["READ", "WRITE", "DELETE", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS", "ALL"],
  CLUSTER: [
    "DESCRIBE",
    "CREATE",
    "ALTER",
    "DESCRIBE_CONFIGS",
    "ALTER_CONFIGS",
    "IDEMPOTENT_WRITE",
    "CLUSTER_ACTION",
    "ALL",
  ],
};

/** @type {(keyof Acl)[]} */
const FIELDS = ["principal", "permission", "operation", "resource_type", "resource_name", "pattern_type", "host"];

const MODE_WARNINGS = {
  off: "ACLs are not enforced, because authorizer.mode is off.",
  report: "ACLs are not enforced: with authorizer.mode=report, denials are only logged.",
  enforce: null,
};

/** @param {string[]} names */
function optionsOf(names) {
  return names.map((name) => [name, words(name)]);
}

function CreateAclDialog() {
  const initial = {
    principal: "",
    permission: "ALLOW",
    operation: "READ",
    resource_type: "TOPIC",
    resource_name: "",
    pattern_type: "LITERAL",
    host: "*",
  };
  const { values, bind } = useFields(initial);
  const operations = OPERATIONS[values.resource_type];
  const operation = operations.includes(values.operation) ? values.operation : operations[0];
  const isCluster = values.resource_type === "CLUSTER";
  const create = async () => {
    const principal = values.principal.includes(":") ? values.principal : `User:${values.principal}`;
    const resource = isCluster ? { resource_name: "kafka-cluster", pattern_type: "LITERAL" } : {};
    await request("POST", v3`/acls`, { ...values, principal, operation, ...resource });
    return `Created an ACL for ${principal}.`;
  };
  return html`<${FormDialog} title="Create an ACL" action="Create" onSubmit=${create}>
    <${Field} label="Principal" required placeholder="User:alice" hint="User:* is every user." ...${bind("principal")} />
    <div class="field-row">
      <${Field} label="Permission" options=${optionsOf(["ALLOW", "DENY"])} ...${bind("permission")} />
      <${Field} label="Resource type" options=${optionsOf(Object.keys(OPERATIONS))} ...${bind("resource_type")} />
      <${Field} label="Operation" options=${optionsOf(operations)} ...${bind("operation")} value=${operation} />
    </div>
    ${
      !isCluster &&
      html`<div class="field-row">
        <${Field} label="Resource name" required hint="A literal * is every name." ...${bind("resource_name")} />
        <${Field} label="Pattern" options=${optionsOf(["LITERAL", "PREFIXED"])} ...${bind("pattern_type")} />
      </div>`
    }
    <${Field} label="Host" required hint="An IP address, or * for every host." ...${bind("host")} />
  <//>`;
}

/** @param {Acl} acl */
function describe({ permission, principal, operation, resource_type, resource_name, pattern_type, host }) {
  const resource = `${words(resource_type).toLowerCase()}${pattern_type === "PREFIXED" ? " prefix" : ""} ${resource_name}`;
  return `${words(permission)} ${words(operation)} on ${resource} for ${principal} from ${host === "*" ? "any host" : host}`;
}

/** @param {Acl} acl */
function deleteButton(acl) {
  const remove = async () => {
    const filter = FIELDS.map((name) => `${name}=${encodeURIComponent(acl[name])}`).join("&");
    await request("DELETE", `${v3`/acls`}?${filter}`);
    return "Deleted the ACL.";
  };
  const confirmation = html`<${FormDialog} title="Delete the ACL" action="Delete ACL" danger onSubmit=${remove}><p>${describe(acl)}.</p><//>`;
  return html`<${DialogButton} label="Delete" ariaLabel="Delete: ${describe(acl)}" kind="quiet danger" dialog=${confirmation} />`;
}

/** @type {import("../ui/table.js").Column<Acl>[]} */
const COLUMNS = [
  {
    label: "Principal",
    kind: "wrap",
    sort: (acl) => acl.principal,
    cell: (acl) => html`<strong>${acl.principal}</strong>`,
  },
  {
    label: "Permission",
    sort: (acl) => acl.permission,
    cell: ({ permission }) => html`<${Badge} tone=${permission === "ALLOW" ? "ok" : "danger"}>${words(permission)}<//>`,
  },
  { label: "Operation", sort: (acl) => acl.operation, cell: (acl) => words(acl.operation) },
  { label: "Resource type", sort: (acl) => acl.resource_type, cell: (acl) => words(acl.resource_type) },
  {
    label: "Resource name",
    kind: "wrap",
    sort: (acl) => acl.resource_name,
    cell: (acl) =>
      html`<code>${acl.resource_name}</code> ${acl.pattern_type === "PREFIXED" && html`<${Badge}>Prefix<//>`}`,
  },
  { label: "Host", sort: (acl) => acl.host, cell: (acl) => acl.host },
  { label: "", cell: deleteButton },
];

export function AclsPage() {
  /** @type {import("../core/types.js").Resource<{data: Acl[]}>} */
  const acls = usePoll(v3`/acls`, 10_000);
  const warning = MODE_WARNINGS[session().identity.mode];
  const create = html`<${DialogButton} label="Create ACL" kind="primary" icon="plus" dialog=${html`<${CreateAclDialog} />`} />`;
  const empty = html`<${Empty} icon="shield" title="No ACLs yet" text="An ACL allows or denies an operation on a resource for a principal." />`;
  const textOf = (/** @type {Acl} */ acl) => FIELDS.map((name) => acl[name]).join(" ");
  return html`<${Page} title="ACLs" actions=${acls.data && create}>
    ${warning && html`<${Notice} tone="warning">${warning}<//>`}
    <${Card}>
      <div class="toolbar"><${SearchBox} label="Search ACLs" /></div>
      ${loaded(acls, ({ data }) => table({ label: "ACLs", rows: searched(data, textOf), columns: COLUMNS, rowKey: textOf, empty }))}
    <//>
  <//>`;
}

/**
 * The ACLs that apply to a topic: by its name, by a prefix or by the wildcard.
 * @param {{topic: string}} props
 */
export function TopicAcls({ topic }) {
  const filter = new URLSearchParams({ resource_type: "TOPIC", resource_name: topic, pattern_type: "MATCH" });
  /** @type {import("../core/types.js").Resource<{data: Acl[]}>} */
  const acls = usePoll(`${v3`/acls`}?${filter}`, 10_000);
  const warning = MODE_WARNINGS[session().identity.mode];
  const empty = html`<${Empty} icon="shield" title="No ACL applies to this topic" />`;
  return html`${warning && html`<${Notice} tone="warning">${warning}<//>`}
    <${Card}>${loaded(acls, ({ data }) => table({ label: "ACLs", rows: data, columns: COLUMNS, rowKey: describe, empty }))}<//>`;
}
