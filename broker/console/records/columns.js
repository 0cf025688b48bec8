/** Shows chosen fields of JSON values as columns. The choice is the query parameter `column`. */

import { fromBase64, isJson, jsonField, toVisibleText } from "../core/bytes.js";
import { html } from "../core/html.js";
import { query, setQuery } from "../core/router.js";
import { Field, useFields } from "../ui/controls.js";
import { FormDialog } from "../ui/dialog.js";
import { isTruncated } from "./fields.js";

export function chosenColumns() {
  return query().getAll("column");
}

/**
 * Returns the cells of a value.
 * @param {import("../core/types.js").Field | null} value
 * @param {string[]} columns
 */
export function fieldCells(value, columns) {
  const shown = value?.decoded ?? value;
  const text = new TextDecoder().decode(fromBase64(shown?.base64 ?? ""));
  return columns.map((path) => {
    const field = jsonField(text, path);
    if (field === null) return html`<td class="muted">${shown && isTruncated(shown) ? "not in the preview" : "–"}</td>`;
    const plain = field.startsWith('"') && isJson(field) ? JSON.parse(field) : field;
    return html`<td><code>${toVisibleText(new TextEncoder().encode(plain))}</code></td>`;
  });
}

export function ColumnsDialog() {
  const { values, bind } = useFields({ paths: chosenColumns().join("\n") });
  const apply = async () => {
    const paths = values.paths.split(/[\n,]/).map((path) => path.trim());
    setQuery({ column: [...new Set(paths.filter(Boolean))] });
    return "Changed the columns.";
  };
  return html`<${FormDialog} title="Choose columns" action="Apply" onSubmit=${apply}>
    <${Field} label="JSON fields" multiline rows="5" class="mono" placeholder="customer.id" ...${bind("paths")}
      hint="One path on each line. Without any, the whole value is shown." />
  <//>`;
}
