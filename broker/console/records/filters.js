/** Search filters in the syntax of `trimaran consume --filter`, which is also their form in the URL. */

/**
 * Parses `text=T`, `key=K`, `header.NAME[=V]` or `value.PATH[=V]`.
 * @param {string} expression
 * @returns {import("../core/types.js").Filter}
 */
export function parseFilter(expression) {
  const [, subject = "", equals] = /^([^=]*)(?:=(.*))?$/s.exec(expression) ?? [];
  if (subject === "text" && equals) return { type: "text", text: equals };
  if (subject === "key" && equals !== undefined) return { type: "key", equals };
  if (subject.startsWith("header.")) return { type: "header", name: subject.slice("header.".length), equals };
  if (subject.startsWith("value.")) return { type: "json", path: subject.slice("value.".length), equals };
  throw new Error(`The filter “${expression}” is not text=…, key=…, header.NAME=… or value.PATH=….`);
}

/**
 * The inverse of {@link parseFilter}. A header or a field without a value only has to exist.
 * @param {{kind: string, name: string, value: string}} filter
 */
export function filterExpression({ kind, name, value }) {
  if (kind === "text" || kind === "key") return `${kind}=${value}`;
  return value === "" ? `${kind}.${name}` : `${kind}.${name}=${value}`;
}
