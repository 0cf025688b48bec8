/** Time series as SVG: a chart with axes and a readout, and a sparkline for table cells. */

import { useState } from "preact/hooks";
import { timestamp } from "../core/format.js";
import { html } from "../core/html.js";

/** @typedef {import("../core/history.js").Sample} Sample */

/** The shortest span of a chart's time axis. */
const SPAN_MS_MIN = 60_000;

/**
 * Returns the path of a series in a box of 100 by 100 units.
 * @param {Sample[]} samples
 * @param {{from: number, to: number, low: number, high: number}} bounds
 */
function linePath(samples, { from, to, low, high }) {
  const x = (/** @type {number} */ at) => ((100 * (at - from)) / (to - from || 1)).toFixed(2);
  const y = (/** @type {number} */ value) => (100 - (100 * (value - low)) / (high - low || 1)).toFixed(2);
  return `M${samples.map(({ at, value }) => `${x(at)} ${y(value)}`).join("L")}`;
}

/**
 * Returns a round top for the value axis, whose half is round too.
 * @param {number} maximum
 * @param {number} base 1000 for counts, 1024 for bytes and 60 for seconds.
 */
function axisTop(maximum, base) {
  const unit = base ** Math.floor(Math.log(Math.max(maximum, 1)) / Math.log(base));
  const steps = [2, 4, 6, 10, 20, 40, 60, 100, 200, 400, 600, base];
  return unit * (steps.find((step) => step * unit >= maximum) ?? base);
}

/**
 * @param {{series: {label: string, samples: Sample[]}[], format: (value: number) => string, base?: number}} props
 *   All series have samples at the same times.
 */
export function Chart({ series, format, base = 1000 }) {
  const [pointer, setPointer] = useState(/** @type {number | null} */ (null));
  const times = series[0].samples.map((sample) => sample.at);
  if (times.length < 2) return html`<div class="chart collecting muted">Collecting the first samples…</div>`;
  const to = times[times.length - 1];
  const from = Math.min(times[0], to - SPAN_MS_MIN);
  const high = axisTop(Math.max(...series.flatMap(({ samples }) => samples.map((sample) => sample.value))), base);
  const percent = (/** @type {number} */ at) => (100 * (at - from)) / (to - from);
  const index = pointer === null ? times.length - 1 : times.findIndex((at) => percent(at) >= Math.min(pointer, 100));
  const clock = (/** @type {number} */ at) => timestamp(at).slice(11, 19);
  const onPointerMove = (/** @type {PointerEvent & {currentTarget: Element}} */ event) => {
    const box = event.currentTarget.getBoundingClientRect();
    setPointer((100 * (event.clientX - box.left)) / box.width);
  };
  const curves = series.map(({ samples }, i) => {
    const line = linePath(samples, { from, to, low: 0, high });
    return html`<g class="series-${i}"><path class="area" d="${line}V100H${percent(times[0])}Z" /><path class="line" d=${line} /></g>`;
  });
  return html`<div class="chart">
    <div class="legend">
      ${series.map(({ label, samples }, i) => html`<span class="series-${i}">${label} <strong>${format(samples[index].value)}</strong></span>`)}
      ${pointer !== null && html`<time class="muted">${clock(times[index])}</time>`}
    </div>
    <div class="value-axis" aria-hidden="true">${[high, high / 2, 0].map((value) => html`<span>${format(value)}</span>`)}</div>
    <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true"
      onPointerMove=${onPointerMove} onPointerLeave=${() => setPointer(null)}>
      <path class="grid" d="M0 0H100M0 50H100M0 100H100" />
      ${curves}
      ${pointer !== null && html`<path class="cursor" d="M${percent(times[index])} 0V100" />`}
    </svg>
    <div class="time-axis" aria-hidden="true">${[from, (from + to) / 2, to].map((at) => html`<span>${clock(at)}</span>`)}</div>
  </div>`;
}

/** @param {{samples: Sample[]}} props */
export function Sparkline({ samples }) {
  if (samples.length < 2) return null;
  const values = samples.map((sample) => sample.value);
  const bounds = { from: samples[0].at, to: samples[samples.length - 1].at, low: 0, high: Math.max(...values) };
  return html`<svg class="sparkline series-0" viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
    <path class="line" d=${linePath(samples, bounds)} />
  </svg>`;
}
