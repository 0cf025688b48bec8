/** The frame around every page: navigation, the user's identity, and the warning about an unreachable broker. */

import { useLayoutEffect, useRef } from "preact/hooks";
import { hasCredentials, reachableStore } from "../core/api.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { href, ICON, locationStore, pathSegments, ROOT } from "../core/router.js";
import { logOut } from "../core/session.js";
import { useStore } from "../core/store.js";
import { toggleTheme } from "../core/theme.js";
import { IconButton } from "./controls.js";
import { closeDialog, DialogHost } from "./dialog.js";
import { Icon } from "./icons.js";
import { Notice } from "./layout.js";
import { Toasts } from "./toasts.js";

/** @typedef {import("../core/types.js").Broker} Broker */
/** @typedef {import("../core/session.js").Session} Session */

/** @type {[heading: string, links: [label: string, path: string, icon: import("./icons.js").IconName][]][]} */
const NAVIGATION = [
  [
    "",
    [
      ["Overview", "", "overview"],
      ["Activity", "activity", "gauge"],
      ["Clients", "clients", "user"],
      ["Topics", "topics", "topics"],
      ["Consumer groups", "groups", "groups"],
      ["Queues", "queues", "queue"],
      ["Schemas", "schemas", "schema"],
    ],
  ],
  [
    "Cluster",
    [
      ["Brokers", "brokers", "brokers"],
      ["Reassignments", "reassignments", "move"],
      ["Rebalance", "rebalance", "balance"],
      ["Mirrors", "mirrors", "copy"],
      ["Backup", "backup", "archive"],
      ["Quorum", "quorum", "quorum"],
      ["Metadata log", "metadata-log", "log"],
    ],
  ],
  [
    "Security",
    [
      ["Users", "users", "user"],
      ["ACLs", "acls", "shield"],
      ["Quotas", "quotas", "gauge"],
    ],
  ],
];

/** @param {KeyboardEvent} event */
function focusSearchOnSlash(event) {
  const isTyping = event.target instanceof Element && event.target.closest("input, textarea, select, dialog");
  const search = document.querySelector("input[type=search]");
  if (event.key !== "/" || isTyping || !(search instanceof HTMLElement)) return;
  event.preventDefault();
  search.focus();
}

/**
 * Warns while the console's own broker is unreachable, and links to the same page on the others.
 * @param {{session: Session}} props
 */
function ConnectionWarning({ session }) {
  const isReachable = useStore(reachableStore);
  /** @type {import("../core/types.js").Resource<{brokers: Broker[]}>} */
  const { data } = usePoll("/v1/brokers", isReachable ? 60_000 : 1000);
  if (isReachable) return null;
  const others = (data?.brokers ?? []).filter(
    (broker) => broker.state === "active" && `broker-${broker.broker_id}` !== session.node.node,
  );
  const link = (/** @type {Broker} */ broker) =>
    html`<a class="button" href="${location.protocol}//${broker.client_address}${location.pathname.slice(ROOT.length)}${location.search}">Open on broker ${broker.broker_id}</a>`;
  return html`<${Notice} tone="danger">
    <div class="row spread">
      <div><strong>The broker at ${location.host} does not respond.</strong><br />This page shows the last known state and keeps trying.</div>
      <div class="row">${others.slice(0, 3).map(link)}</div>
    </div>
  <//>`;
}

/** @param {{session: Session, children: import("../core/html.js").Content}} props */
export function Shell({ session, children }) {
  const [section = "", name] = pathSegments(locationStore.value.pathname);
  const main = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => {
    addEventListener("keydown", focusSearchOnSlash);
    return () => removeEventListener("keydown", focusSearchOnSlash);
  }, []);
  // After navigating, the keyboard continues in the new page instead of the sidebar.
  useLayoutEffect(
    () => () => {
      closeDialog();
      scrollTo(0, 0);
      main.current?.focus({ preventScroll: true });
    },
    [section, name],
  );
  const user = session.identity.principal.replace(/^User:/, "");
  return html`<a class="skip-link" href="#main">Skip to the content</a>
    <div class="shell">
      <aside class="sidebar">
        <a class="brand" href=${href()}><img src=${ICON} alt="" />Trimaran</a>
        <nav aria-label="Main">
          ${NAVIGATION.map(
            ([heading, links]) => html`${heading && html`<div class="nav-heading">${heading}</div>`}
              ${links.map(
                ([
                  label,
                  path,
                  icon,
                ]) => html`<a href=${href(path)} aria-current=${path === section ? "page" : undefined}>
                  <${Icon} name=${icon} />${label}
                </a>`,
              )}`,
          )}
          <a class="nav-last" href="${ROOT}/docs"><${Icon} name="book" />API reference</a>
        </nav>
        <div class="identity">
          <div>
            <strong title=${session.identity.principal}>${user === "ANONYMOUS" ? "Anonymous" : user}</strong>
            <small>${session.node.node} · ${session.node.version}</small>
          </div>
          <${IconButton} label="Switch the theme" icon="theme" onClick=${toggleTheme} />
          ${hasCredentials() && html`<${IconButton} label="Log out" icon="logout" onClick=${logOut} />`}
        </div>
      </aside>
      <main id="main" tabindex="-1" ref=${main}><${ConnectionWarning} session=${session} />${children}</main>
    </div>
    <${DialogHost} />
    <${Toasts} />`;
}
