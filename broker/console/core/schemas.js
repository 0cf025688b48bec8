/** Presents schemas and their references as text. */

import { indentJson } from "./bytes.js";

/** @typedef {import("./types.js").SchemaReference} SchemaReference */

/** @type {Record<import("./types.js").SchemaType, string>} */
export const SCHEMA_TYPES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };

/**
 * Returns a schema's text on several lines. The registry stores Avro and JSON Schema on one.
 * @param {import("./types.js").SubjectVersion} version
 */
export function schemaText({ schemaType, schema }) {
  if (schemaType === "PROTOBUF") return schema.trimEnd();
  return indentJson(schema)
    .map((token) => token.text)
    .join("");
}

/** @param {SchemaReference[]} references */
export function formatReferences(references) {
  return references.map(({ name, subject, version }) => `${name}=${subject}:${version}`).join("\n");
}

/**
 * The inverse of {@link formatReferences}.
 * @param {string} text
 * @returns {SchemaReference[]}
 * @throws {Error} If a line is invalid.
 */
export function parseReferences(text) {
  const lines = text.split("\n").map((line) => line.trim());
  return lines.filter(Boolean).map((line) => {
    const match = /^([^=]+)=(.+):(\d{1,9})$/.exec(line);
    if (!match) throw new Error(`The reference “${line}” is not NAME=SUBJECT:VERSION.`);
    return { name: match[1], subject: match[2], version: Number(match[3]) };
  });
}
