/** A sortable, paged table. Its order and page are query parameters. */

import { integer } from "../core/format.js";
import { html } from "../core/html.js";
import { query, setQuery } from "../core/router.js";
import { Empty } from "./layout.js";

/**
 * @template T
 * @typedef {object} Column
 * @property {string} label An empty label marks the column of a row's actions.
 * @property {(row: T) => import("../core/html.js").Content} cell
 * @property {(row: T) => string | import("../core/types.js").Int | null | undefined} [sort]
 * @property {string} [kind] The cells' class. A `number` column sorts in descending order first.
 */

const PAGE_ROWS = 50;
const collator = new Intl.Collator("en", { numeric: true });

/**
 * Sorts by a column. Unknown values come last in either direction.
 * @template T
 * @param {T[]} rows
 * @param {NonNullable<Column<T>["sort"]>} sortKey
 * @param {number} direction 1 or -1.
 */
function sorted(rows, sortKey, direction) {
  return rows.toSorted((left, right) => {
    const [a, b] = [sortKey(left) ?? null, sortKey(right) ?? null];
    if (a === null || b === null) return Number(a === null) - Number(b === null);
    if (typeof a === "string" && typeof b === "string") return direction * collator.compare(a, b);
    return direction * (Number(a > b) - Number(a < b));
  });
}

/**
 * @template T
 * @param {Column<T>} column
 * @param {string} order The label of the sorted column, after a `-` if the order is descending.
 * @param {(order: string) => void} onOrder
 */
function heading({ label, kind, sort }, order, onOrder) {
  if (!sort)
    return html`<th scope="col" class=${kind}>${label || html`<span class="visually-hidden">Actions</span>`}</th>`;
  const direction = order === label ? "ascending" : order === `-${label}` ? "descending" : undefined;
  const isNextDescending = direction ? direction === "ascending" : kind === "number";
  return html`<th scope="col" class=${kind} aria-sort=${direction}>
    <button type="button" onClick=${() => onOrder(isNextDescending ? `-${label}` : label)}>${label}</button>
  </th>`;
}

/**
 * @template T
 * @param {object} table
 * @param {string} table.label
 * @param {T[]} table.rows
 * @param {Column<T>[]} table.columns
 * @param {(row: T) => string | number} table.rowKey
 * @param {import("../core/html.js").Content} [table.empty] Shown without rows, unless a search has removed them.
 * @param {string} [table.defaultOrder] The label of the column that is sorted at first.
 * @param {string} [table.prefix] Distinguishes the query parameters of several tables on one page.
 */
export function table({ label, rows, columns, rowKey, empty, defaultOrder = "", prefix = "" }) {
  if (rows.length === 0) {
    const search = query().get("q");
    return search ? html`<${Empty} icon="search" title="Nothing matches “${search}”" />` : empty;
  }
  const [orderParameter, pageParameter] = [`${prefix}sort`, `${prefix}page`];
  const order = query().get(orderParameter) ?? defaultOrder;
  const sortKey = columns.find((column) => column.label === order.replace(/^-/, ""))?.sort;
  const ordered = sortKey ? sorted(rows, sortKey, order.startsWith("-") ? -1 : 1) : rows;
  const pages = Math.ceil(rows.length / PAGE_ROWS);
  const page = Math.max(1, Math.min(pages, Math.floor(Number(query().get(pageParameter))) || 1));
  const first = (page - 1) * PAGE_ROWS;
  const visible = ordered.slice(first, first + PAGE_ROWS);
  const onOrder = (/** @type {string} */ next) => setQuery({ [orderParameter]: next, [pageParameter]: null });
  const goTo = (/** @type {number} */ next) => () => setQuery({ [pageParameter]: String(next) });
  return html`<div class="table-scroll" tabindex="0" role="group" aria-label="${label} table">
      <table aria-label=${label}>
        <thead><tr>${columns.map((column) => heading(column, order, onOrder))}</tr></thead>
        <tbody>
          ${visible.map(
            (row) => html`<tr key=${rowKey(row)}>
              ${columns.map(({ label, kind, cell }) => html`<td class=${label ? kind : "actions"}>${cell(row)}</td>`)}
            </tr>`,
          )}
        </tbody>
      </table>
    </div>
    ${
      pages > 1 &&
      html`<div class="card-footer">
        <span class="muted">${integer(first + 1)}–${integer(first + visible.length)} of ${integer(rows.length)}</span>
        <div class="row">
          <button type="button" disabled=${page === 1} onClick=${goTo(page - 1)}>Previous</button>
          <button type="button" disabled=${page === pages} onClick=${goTo(page + 1)}>Next</button>
        </div>
      </div>`
    }`;
}

/**
 * Returns a sortable column of figures.
 * @template T, V
 * @param {string} label
 * @param {(row: T) => V & (import("../core/types.js").Int | null | undefined)} value
 * @param {(value: V) => string} format
 * @returns {Column<T>}
 */
export function figures(label, value, format) {
  return { label, kind: "number", sort: value, cell: (row) => format(value(row)) };
}
