/** The building blocks of pages, and their empty, loading and error states. */

import { useLayoutEffect } from "preact/hooks";
import { ApiError } from "../core/api.js";
import { sentence } from "../core/format.js";
import { html } from "../core/html.js";
import { refresh } from "../core/poll.js";
import { href } from "../core/router.js";
import { Icon } from "./icons.js";

/** @typedef {import("../core/html.js").Content} Content */
/** @typedef {"ok" | "warning" | "danger" | "info" | "neutral"} Tone */

/**
 * @param {{title: string, parent?: [label: string, path: string], badge?: Content, description?: string,
 *   actions?: Content, children: Content}} props
 */
export function Page({ title, parent, badge, description, actions, children }) {
  useLayoutEffect(() => {
    document.title = `${title} · Trimaran`;
  }, [title]);
  return html`<header class="page-header">
      <div class="page-title">
        ${parent && html`<a class="breadcrumb" href=${href(parent[1])}>${parent[0]}</a>`}
        <div class="row"><h1>${title}</h1>${badge}</div>
        ${description && html`<p class="muted">${description}</p>`}
      </div>
      <div class="row">${actions}</div>
    </header>
    ${children}`;
}

/** @param {{title?: string, actions?: Content, padded?: boolean, children: Content}} props */
export function Card({ title, actions, padded, children }) {
  return html`<section class="card" aria-label=${title}>
    ${title && html`<header class="card-header"><h2>${title}</h2><div class="row">${actions}</div></header>`}
    ${padded ? html`<div class="card-body">${children}</div>` : children}
  </section>`;
}

/** @param {{items: [label: string, value: Content][]}} props */
export function Stats({ items }) {
  return html`<dl class="stats">
    ${items.map(([label, value]) => html`<div><dt>${label}</dt><dd>${value}</dd></div>`)}
  </dl>`;
}

/** @param {{tone?: Tone, children: Content}} props */
export function Badge({ tone = "neutral", children }) {
  return html`<span class="badge ${tone}">${children}</span>`;
}

/** @param {{label: string, fraction: number, tone?: Tone}} props */
export function Meter({ label, fraction, tone = "info" }) {
  const percent = Math.max(0, Math.min(100, fraction * 100));
  return html`<span class="meter ${tone}" role="progressbar" aria-label=${label} aria-valuenow=${Math.floor(percent)}>
    <span style=${{ width: `${percent}%` }}></span>
  </span>`;
}

/** @param {{tone?: Tone, children: Content}} props */
export function Notice({ tone = "info", children }) {
  const icon = tone === "ok" || tone === "info" ? tone : "warning";
  return html`<div class="notice ${tone}" role=${tone === "danger" ? "alert" : "status"}>
    <${Icon} name=${icon} /><div>${children}</div>
  </div>`;
}

/** @param {{icon: import("./icons.js").IconName, title: string, text?: string, children?: Content}} props */
export function Empty({ icon, title, text, children }) {
  return html`<div class="empty">
    <span class="empty-icon"><${Icon} name=${icon} /></span>
    <strong>${title}</strong>
    ${text && html`<p class="muted">${text}</p>`}
    ${children}
  </div>`;
}

export function Skeleton() {
  return html`<div class="skeleton" role="status" aria-busy="true" aria-label="Loading"><i /><i /><i /><i /></div>`;
}

/** @param {{error: Error, onRetry?: () => void}} props */
export function ErrorState({ error, onRetry = refresh }) {
  const status = error instanceof ApiError ? error.status : 0;
  const text = sentence(error.message);
  if (status === 403) return html`<${Empty} icon="lock" title="You do not have permission to see this" text=${text} />`;
  return html`<${Empty} icon=${status === 404 ? "search" : "warning"} text=${text}
    title=${status === 404 ? "Not found" : "This could not be loaded"}>
    <button type="button" onClick=${onRetry}>Try again</button>
  <//>`;
}

/**
 * Returns whether the broker was unreachable, which the shell reports once for the whole page.
 * @param {Error} error
 */
export function isReportedByShell(error) {
  return error instanceof ApiError && error.status === 0;
}

/**
 * Renders a resource once it has data. After a later error, the data stays and is marked as outdated.
 * @template T
 * @param {import("../core/types.js").Resource<T>} resource
 * @param {(data: T) => Content} renderData
 */
export function loaded({ data, error }, renderData) {
  if (data === undefined) return error ? html`<${ErrorState} error=${error} />` : html`<${Skeleton} />`;
  const warning =
    error && !isReportedByShell(error) && html`<${Notice} tone="warning">This may be out of date: ${error.message}<//>`;
  return html`${warning}${renderData(data)}`;
}

/** @param {{brokers: number[]}} props */
export function UnreachableBrokers({ brokers }) {
  if (brokers.length === 0) return null;
  const subject = brokers.length === 1 ? `Broker ${brokers[0]} does` : `Brokers ${brokers.join(", ")} do`;
  return html`<${Notice} tone="warning">${subject} not respond, so some figures are missing.<//>`;
}

/** @param {{label: string, current: string, tabs: [label: string, href: string][]}} props */
export function Tabs({ label, current, tabs }) {
  return html`<nav class="tabs" aria-label=${label}>
    ${tabs.map(([name, url]) => html`<a href=${url} aria-current=${name.toLowerCase() === current ? "page" : undefined}>${name}</a>`)}
  </nav>`;
}
