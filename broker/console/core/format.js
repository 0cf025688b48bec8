/** Formats figures for people. An unknown figure is a dash. */

/** @typedef {import("./types.js").Int | null | undefined} Figure */

const UNKNOWN = "–";
const grouped = new Intl.NumberFormat("en-US");
const compact = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });

/**
 * Formats an integer exactly.
 * @param {Figure} value
 */
export function integer(value) {
  return value === null || value === undefined ? UNKNOWN : grouped.format(value);
}

/**
 * Formats a total that may omit unknown parts, which must not pass for zero.
 * @param {Figure} value
 * @param {boolean | undefined} isIncomplete
 */
export function partialTotal(value, isIncomplete) {
  if (!isIncomplete) return integer(value);
  return value ? `at least ${integer(value)}` : UNKNOWN;
}

/**
 * Formats a count with its noun, such as "1 topic" or "2 topics".
 * @param {import("./types.js").Int} value
 * @param {string} noun
 */
export function counted(value, noun) {
  return `${integer(value)} ${noun}${Number(value) === 1 ? "" : "s"}`;
}

/** @param {number | null | undefined} perSecond */
export function rate(perSecond) {
  if (perSecond === null || perSecond === undefined) return UNKNOWN;
  return `${compact.format(perSecond < 10 ? Math.round(perSecond * 10) / 10 : Math.round(perSecond))}/s`;
}

/** @param {Figure} value */
export function bytes(value) {
  if (value === null || value === undefined) return UNKNOWN;
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let [size, unit] = [Number(value), 0];
  for (; size >= 1024 && unit < units.length - 1; unit++) size /= 1024;
  return `${size.toFixed(unit === 0 || size >= 100 ? 0 : 1).replace(/\.0$/, "")} ${units[unit]}`;
}

/** @param {number | null | undefined} seconds */
export function duration(seconds) {
  if (seconds === null || seconds === undefined) return UNKNOWN;
  /** @type {[number, string][]} */
  const units = [
    [86_400, "d"],
    [3600, "h"],
    [60, "min"],
    [1, "s"],
  ];
  const [size, unit] = units.find(([size]) => seconds >= size) ?? (seconds === 0 ? [1, "s"] : [0.001, "ms"]);
  const amount = seconds / size;
  return `${grouped.format(amount < 10 ? Math.round(amount * 10) / 10 : Math.round(amount))} ${unit}`;
}

/**
 * Formats a time in the browser's time zone, as `2026-01-31 23:59:59.999`.
 * @param {Figure} milliseconds
 */
export function timestamp(milliseconds) {
  if (milliseconds === null || milliseconds === undefined || milliseconds < 0) return UNKNOWN;
  const time = Number(milliseconds);
  const local = new Date(time - new Date(time).getTimezoneOffset() * 60_000);
  // A record may have any 64-bit timestamp, including one that is no date.
  return Number.isNaN(local.getTime()) ? String(milliseconds) : local.toISOString().slice(0, -1).replace("T", " ");
}

/**
 * Formats a time as the value of a `datetime-local` input.
 * @param {number} milliseconds
 */
export function inputTime(milliseconds) {
  return timestamp(milliseconds).slice(0, 19).replace(" ", "T");
}

/**
 * Converts a name such as `PREPARING_REBALANCE` or `caught-up` into words.
 * @param {string} name
 */
export function words(name) {
  return sentence(name.toLowerCase().replace(/[_-]/g, " "));
}

/**
 * Capitalises a message from the broker, unless it starts with a name such as `orders-0`.
 * @param {string} text
 */
export function sentence(text) {
  return text.replace(/^[a-z](?=[a-z]*(?:[ :,]|$))/, (letter) => letter.toUpperCase());
}

/**
 * Adds figures exactly. The sum is unknown if any of them is.
 * @param {Figure[]} values
 */
export function sum(values) {
  let total = 0n;
  for (const value of values) {
    if (value === null || value === undefined) return null;
    total += BigInt(value);
  }
  return total;
}
