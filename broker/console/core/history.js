/** Remembers the recent values of polled figures, for rates and trends. */

/** @typedef {{at: number, value: number}} Sample */

/** A series restarts after a longer gap between samples, such as when its page was closed. */
const GAP_MS_MAX = 30_000;

export class History {
  /** @type {Map<string, Sample[]>} */
  #series = new Map();
  #samplesMax;

  /** @param {number} samplesMax How many samples of each series are kept. */
  constructor(samplesMax) {
    this.#samplesMax = samplesMax;
  }

  /**
   * Adds a sample unless it is unknown or already present, and returns the series.
   * @param {string} name
   * @param {number} at
   * @param {import("./types.js").Int | null} value
   */
  record(name, at, value) {
    let series = this.#series.get(name) ?? [];
    const last = series.at(-1);
    if (value === null || (last && at <= last.at)) return series;
    if (last && at - last.at > GAP_MS_MAX) series = [];
    series = [...series.slice(1 - this.#samplesMax), { at, value: Number(value) }];
    this.#series.set(name, series);
    return series;
  }
}

/**
 * Returns the change per second over a series, or null until it has two samples.
 * @param {Sample[]} series
 */
export function ratePerSecond(series) {
  if (series.length < 2) return null;
  const [first, last] = [series[0], series[series.length - 1]];
  return ((last.value - first.value) * 1000) / (last.at - first.at);
}
