/** The users who log in with a password. */

import { path, request } from "../core/api.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href } from "../core/router.js";
import { Field, SearchBox, searched, useFields } from "../ui/controls.js";
import { DialogButton, FormDialog } from "../ui/dialog.js";
import { Badge, Card, Empty, loaded, Notice, Page } from "../ui/layout.js";
import { table } from "../ui/table.js";

/** @typedef {import("../core/types.js").User} User */

/** @param {{user?: User}} props Without a user, the dialog creates one. */
function PasswordDialog({ user }) {
  const { values, bind } = useFields({ name: user?.name ?? "", password: "", repeated: "" });
  const save = async () => {
    if (values.password !== values.repeated) throw new Error("The passwords differ.");
    // The route would replace the password of an existing user.
    /** @type {User[]} */
    const existing = user ? [] : (await request("GET", "/v1/users")).users;
    if (existing.some(({ name }) => name === values.name)) throw new Error(`The user ${values.name} already exists.`);
    const mechanisms = user?.credentials.map((credential) => credential.mechanism);
    const iterations = user && Math.max(...user.credentials.map((credential) => credential.iterations));
    await request("PUT", path`/v1/users/${values.name}`, { password: values.password, mechanisms, iterations });
    return user ? `Changed the password of ${user.name}.` : `Created ${values.name}.`;
  };
  return html`<${FormDialog} title=${user ? `Change the password of ${user.name}` : "Create a user"} action=${user ? "Save" : "Create"} onSubmit=${save}>
    ${!user && html`<${Field} label="Name" required ...${bind("name")} />`}
    <${Field} label="Password" type="password" required autocomplete="new-password" ...${bind("password")} />
    <${Field} label="Repeat the password" type="password" required autocomplete="new-password" ...${bind("repeated")} />
  <//>`;
}

/** @param {User} user */
function actions(user) {
  const remove = async () => {
    await request("DELETE", path`/v1/users/${user.name}`);
    return `Deleted ${user.name}.`;
  };
  const confirmation = html`<${FormDialog} title="Delete the user" action="Delete user" danger confirmName=${user.name} onSubmit=${remove}>
    <${Notice} tone="warning">The user's connections are closed. The user's ACLs and quotas remain.<//>
  <//>`;
  return html`<${DialogButton} label="Change password" ariaLabel="Change password of ${user.name}" kind="quiet" dialog=${html`<${PasswordDialog} user=${user} />`} />
    <${DialogButton} label="Delete" ariaLabel="Delete ${user.name}" kind="quiet danger" dialog=${confirmation} />`;
}

/** @type {import("../ui/table.js").Column<User>[]} */
const COLUMNS = [
  { label: "User", kind: "wrap", sort: (user) => user.name, cell: (user) => html`<strong>${user.name}</strong>` },
  {
    label: "Mechanisms",
    cell: (user) =>
      html`<div class="row">${user.credentials.map(({ mechanism }) => html`<${Badge}>${mechanism}<//>`)}</div>`,
  },
  {
    label: "Permissions",
    cell: (user) => html`<a href="${href("acls")}?q=${encodeURIComponent(`User:${user.name}`)}">ACLs</a>`,
  },
  { label: "", cell: actions },
];

export function UsersPage() {
  /** @type {import("../core/types.js").Resource<{users: User[]}>} */
  const users = usePoll("/v1/users", 10_000);
  const create = html`<${DialogButton} label="Create user" kind="primary" icon="plus" dialog=${html`<${PasswordDialog} />`} />`;
  const empty = html`<${Empty} icon="user" title="No users yet" text="A user's password works for Kafka clients, HTTP and this console." />`;
  return html`<${Page} title="Users" actions=${users.data && create}>
    <${Card}>
      <div class="toolbar"><${SearchBox} label="Search users" /></div>
      ${loaded(users, ({ users }) =>
        table({
          label: "Users",
          rows: searched(users, (user) => user.name),
          columns: COLUMNS,
          rowKey: (user) => user.name,
          empty,
        }),
      )}
    <//>
  <//>`;
}
