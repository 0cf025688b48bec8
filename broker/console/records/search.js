/** Drives the broker's search route: paging, budgets, pause and resume, and the live tail. */

import { ApiError, asError, path, request } from "../core/api.js";
import { pause } from "../core/poll.js";
import { Store } from "../core/store.js";
import { chosenColumns } from "./columns.js";

/** @typedef {import("../core/types.js").TopicRecord} TopicRecord */
/** @typedef {import("../core/types.js").OffsetRange} OffsetRange */
/** @typedef {import("../core/types.js").RequestedRange} RequestedRange */
/** @typedef {import("../core/types.js").SearchResponse} SearchResponse */

/**
 * @typedef {object} SearchOptions
 * @property {RequestedRange[]} [ranges]
 * @property {number} [from_time]
 * @property {"forward" | "backward"} direction
 * @property {import("../core/types.js").Filter[]} filters
 *
 * @typedef {object} SearchState
 * @property {"running" | "paused" | "page-full" | "budget-used" | "complete" | "failed"} status
 * @property {TopicRecord[]} records
 * @property {OffsetRange[]} scanned The examined offsets, without adjacent ranges.
 * @property {bigint} totalOffsets The number of offsets to examine.
 * @property {number} scannedBytes
 * @property {number} matches The number of matches, including those that have left the list.
 * @property {bigint} skipped The offsets that the live tail has passed without examining them.
 * @property {boolean} hasResponse Whether the broker has responded at least once.
 * @property {SearchResponse["errors"]} partitionErrors
 * @property {Error} [error]
 */

const PAGE_RECORDS = 50;
const LISTED_RECORDS_MAX = 1000;
const TAIL_RECORDS_MAX = 200;
const TAIL_INTERVAL_MS = 500;
const PREVIEW_BYTES = 1024;
/** A chosen column may lie anywhere in the value. */
const COLUMNS_PREVIEW_BYTES = 16 * 1024;
const THROTTLED_RETRY_MS = 1000;
const STEP_MS = 250;
const STEP_BYTES_MAX = 1024 ** 3;

/**
 * @param {string} topic
 * @param {object} body
 * @param {AbortSignal} [signal]
 * @returns {Promise<SearchResponse>}
 */
export function search(topic, body, signal) {
  return request("POST", path`/v1/topics/${topic}/search`, body, signal);
}

/**
 * Reads one record.
 * @param {string} topic
 * @param {{partition: number, offset: import("../core/types.js").Int}} position
 * @param {number} [fieldBytesMax] By default, nothing is truncated, and nothing is decoded with a schema.
 */
export async function readRecord(topic, { partition, offset }, fieldBytesMax) {
  const ranges = [{ partition, start: offset, end: BigInt(offset) + 1n }];
  const decode = fieldBytesMax !== undefined;
  const options = { ranges, limit: 1, max_field_bytes: fieldBytesMax, decode, readable: decode };
  const { records, errors } = await search(topic, options);
  if (errors.length > 0) throw new Error(errors[0].message);
  if (records.length === 0) throw new ApiError(404, `Partition ${partition} has no record at the offset ${offset}.`);
  return records[0];
}

/** @param {RequestedRange[]} ranges */
export function countOffsets(ranges) {
  return ranges.reduce((count, { start = 0, end = start }) => count + BigInt(end) - BigInt(start), 0n);
}

/**
 * Sorts ranges, and joins those that are adjacent.
 * @param {OffsetRange[]} ranges
 */
function joinRanges(ranges) {
  /** @type {OffsetRange[]} */
  const joined = [];
  for (const range of ranges.toSorted((a, b) => a.partition - b.partition || (a.start < b.start ? -1 : 1))) {
    const last = joined.at(-1);
    if (last?.partition === range.partition && last.end >= range.start) last.end = range.end;
    else joined.push({ ...range });
  }
  return joined;
}

/** @returns {SearchState} */
function initialState() {
  const counts = { totalOffsets: 0n, scannedBytes: 0, matches: 0, skipped: 0n };
  return { status: "running", hasResponse: false, records: [], scanned: [], partitionErrors: [], ...counts };
}

/** What a search and a live tail share: their state, and stopping them. */
class Reader {
  store = new Store(initialState());
  #controller = new AbortController();

  /**
   * @param {string} topic
   * @param {SearchOptions} options
   */
  constructor(topic, options) {
    this.topic = topic;
    this.options = options;
  }

  /** @param {Partial<SearchState>} changes */
  update(changes) {
    this.store.set({ ...this.store.value, ...changes });
  }

  /** Marks the reader as running, and returns the signal that stops it. */
  begin() {
    this.#controller = new AbortController();
    this.update({ status: "running", error: undefined });
    return this.#controller.signal;
  }

  stop() {
    this.#controller.abort();
    this.update({ status: "paused" });
  }

  /**
   * @param {number} limit
   * @param {AbortSignal} signal
   * @param {object} [changes] Overrides options for this request.
   */
  async step(limit, signal, changes = {}) {
    const max_field_bytes = chosenColumns().length > 0 ? COLUMNS_PREVIEW_BYTES : PREVIEW_BYTES;
    const limits = { limit, max_scan_ms: STEP_MS, max_field_bytes };
    for (;;) {
      try {
        return await search(
          this.topic,
          { ...this.options, ...limits, ...changes, decode: true, readable: true },
          signal,
        );
      } catch (error) {
        // The user is over a quota, or the broker is short of memory.
        if (!(error instanceof ApiError && error.status === 429)) throw error;
        this.update({ error });
        await pause(THROTTLED_RETRY_MS, signal);
      }
    }
  }
}

/** Reads a topic page by page. */
export class PagedSearch extends Reader {
  /**
   * Continues until it has found another page of records or scanned `budgetBytes`.
   * @param {number} budgetBytes
   */
  async run(budgetBytes) {
    const signal = this.begin();
    const goal = this.store.value.matches + PAGE_RECORDS;
    const scannedBytesMax = this.store.value.scannedBytes + budgetBytes;
    try {
      while (this.store.value.status === "running") {
        const response = await this.step(goal - this.store.value.matches, signal, {
          max_scan_bytes: Math.min(scannedBytesMax - this.store.value.scannedBytes, STEP_BYTES_MAX),
        });
        this.#add(response);
        const { matches, scannedBytes } = this.store.value;
        if (response.remaining.length === 0) this.update({ status: "complete" });
        else if (response.stopped_by === "error") this.update({ status: "failed" });
        else if (matches >= goal) this.update({ status: "page-full" });
        else if (scannedBytes >= scannedBytesMax) this.update({ status: "budget-used" });
      }
    } catch (error) {
      if (!signal.aborted) this.update({ status: "failed", error: asError(error) });
    }
  }

  /** @param {SearchResponse} response */
  #add(response) {
    const state = this.store.value;
    const scanned = joinRanges([...state.scanned, ...response.scanned]);
    // The start time is still needed while a partition's range is unresolved.
    const isResolved = response.remaining.every((range) => range.end !== undefined);
    const from_time = isResolved ? undefined : this.options.from_time;
    this.options = { ...this.options, from_time, ranges: response.remaining };
    const records = [...state.records, ...response.records];
    this.update({
      hasResponse: true,
      records: records.slice(-LISTED_RECORDS_MAX),
      scanned,
      totalOffsets: countOffsets(scanned) + countOffsets(response.remaining),
      scannedBytes: state.scannedBytes + response.scanned_bytes,
      matches: state.matches + response.records.length,
      partitionErrors: response.errors,
      error: undefined,
    });
  }
}

/** Follows the end of a topic. In a flood it shows the newest records, and counts the offsets that it skips. */
export class LiveTail extends Reader {
  /** The next offset of each partition. */
  #positions = /** @type {Map<number, import("../core/types.js").Int>} */ (new Map());
  /** These are followed from their ends, and partitions that are added later from their starts. */
  #initialPartitions = /** @type {Set<number> | undefined} */ (undefined);

  async run() {
    const signal = this.begin();
    while (!signal.aborted) {
      try {
        await this.#poll(signal);
      } catch (error) {
        if (signal.aborted) return;
        const isPermanent = error instanceof ApiError && [400, 401, 403, 404].includes(error.status);
        this.update({ error: asError(error), status: isPermanent ? "failed" : "running" });
        if (isPermanent) return;
      }
      await pause(TAIL_INTERVAL_MS, signal);
    }
  }

  /** @param {AbortSignal} signal */
  async #poll(signal) {
    // Resolving the ranges each time also discovers added partitions.
    const bounds = await this.step(0, signal);
    const ranges = [];
    this.#initialPartitions ??= new Set([...bounds.ranges, ...bounds.errors].map(({ partition }) => partition));
    for (const { partition, start: logStart, end } of bounds.ranges) {
      const position = this.#positions.get(partition) ?? (this.#initialPartitions.has(partition) ? end : logStart);
      // The end moves back when the topic is created again.
      const start = position > end ? logStart : position;
      this.#positions.set(partition, start);
      if (start < end) ranges.push({ partition, start, end });
    }
    if (ranges.length === 0)
      return this.update({ hasResponse: true, error: undefined, partitionErrors: bounds.errors });
    const response = await this.step(PAGE_RECORDS, signal, { ranges });
    const hasFailed = (/** @type {RequestedRange} */ range) =>
      response.errors.some((error) => error.partition === range.partition) &&
      !response.scanned.some((scanned) => scanned.partition === range.partition);
    const passed = ranges.filter((range) => !hasFailed(range));
    for (const { partition, end } of passed) this.#positions.set(partition, end);
    const state = this.store.value;
    this.update({
      hasResponse: true,
      records: [...response.records, ...state.records].slice(0, TAIL_RECORDS_MAX),
      matches: state.matches + response.records.length,
      skipped: state.skipped + countOffsets(passed) - countOffsets(response.scanned),
      partitionErrors: [...bounds.errors, ...response.errors],
      error: undefined,
    });
  }
}
