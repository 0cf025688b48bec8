/** Downloads of records as JSON lines or CSV. Text is exported as it is, and other bytes as base64. */

import { ApiError, toJson } from "../core/api.js";
import { fromBase64, toText } from "../core/bytes.js";
import { isTruncated } from "./fields.js";
import { readRecord } from "./search.js";

/** @typedef {import("../core/types.js").TopicRecord} TopicRecord */

/** The number of truncated records that are read again at once. */
const CONCURRENT_READS = 4;
const HEADER_NAME_CHARACTERS_SAFE = 256;

/**
 * @param {string} name
 * @param {BlobPart[]} parts
 */
export function saveFile(name, parts) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

/**
 * Returns a record whose fields are complete, and reads it again if necessary.
 * @param {string} topic
 * @param {TopicRecord} record
 */
export async function wholeRecord(topic, record) {
  const fields = [record.key, record.value, ...record.headers.map((header) => header.value)];
  // The broker truncates long header names without marking them.
  const hasLongName = record.headers.some((header) => header.name.length >= HEADER_NAME_CHARACTERS_SAFE);
  const isPartial = record.omitted_headers || hasLongName || fields.some((field) => field && isTruncated(field));
  return isPartial ? readRecord(topic, record) : record;
}

/** @param {import("../core/types.js").Field | null} field */
function encodeField(field) {
  if (field === null) return { value: null, encoding: null };
  const text = toText(fromBase64(field.base64));
  return text === null ? { value: field.base64, encoding: "base64" } : { value: text, encoding: "utf-8" };
}

/** @param {TopicRecord} record */
function encodeRecord({ partition, offset, timestamp, ...record }) {
  const { value: key, encoding: key_encoding } = encodeField(record.key);
  const { value, encoding: value_encoding } = encodeField(record.value);
  const headers = record.headers.map((header) => ({ name: header.name, ...encodeField(header.value) }));
  return { partition, offset, timestamp, key, key_encoding, value, value_encoding, headers };
}

/**
 * Quotes a CSV cell. An apostrophe precedes text that a spreadsheet would evaluate as a formula. That includes text
 * after a semicolon, a tab or a line break, where a spreadsheet with another separator starts a new cell. Text that has
 * such an apostrophe gets another, so that `trimaran produce` can restore it.
 * @param {unknown} value
 */
function csvCell(value) {
  if (value === null) return "";
  if (typeof value === "number" || typeof value === "bigint") return String(value);
  const text = typeof value === "string" ? value : toJson(value);
  const safe = /^-\d+(\.\d+)?$/.test(text) ? text : text.replace(/(^|[;\t\r\n])(?='*[ "]*[=+\-@＝＋－＠])/g, "$1'");
  return `"${safe.replaceAll('"', '""')}"`;
}

/**
 * Downloads the records, and returns how many of them have been deleted from the topic and are missing.
 * @param {string} topic
 * @param {TopicRecord[]} records At least one record.
 * @param {"ndjson" | "csv"} format
 */
export async function downloadRecords(topic, records, format) {
  const lineOf = async (/** @type {TopicRecord} */ record) => {
    try {
      const row = encodeRecord(await wholeRecord(topic, record));
      // The browser can move a blob to disk, whereas a string stays in the tab's memory.
      return new Blob([format === "csv" ? `${Object.values(row).map(csvCell)}\r\n` : `${toJson(row)}\n`]);
    } catch (error) {
      if (error instanceof ApiError && error.status === 404) return null;
      throw error;
    }
  };
  const lines = [];
  for (let i = 0; i < records.length; i += CONCURRENT_READS) {
    const read = await Promise.all(records.slice(i, i + CONCURRENT_READS).map(lineOf));
    lines.push(...read.filter((line) => line !== null));
  }
  // Without the byte order mark, Excel does not read the file as UTF-8.
  const head = format === "csv" ? `\ufeff${Object.keys(encodeRecord(records[0]))}\r\n` : "";
  saveFile(`${topic}.${format}`, [head, ...lines]);
  return records.length - lines.length;
}
