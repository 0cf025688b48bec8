/** Line icons on a grid of 24 units. They are decorative: the control next to or around one names it. */

import { html } from "../core/html.js";

const CIRCLE = "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18";
const PATHS = {
  overview: "M3 12h4l3-8 4 16 3-8h4",
  topics: "M12 3 3 8l9 5 9-5-9-5M3 12l9 5 9-5M3 16l9 5 9-5",
  groups: "M9 4a3.5 3.5 0 1 0 0 7 3.5 3.5 0 0 0 0-7M3 20a6 6 0 0 1 12 0M16 4.5a3.5 3.5 0 0 1 0 6M18 15a6 6 0 0 1 3 5",
  queue: "M4 6v12M8 6v12M12 6v12M16 12h5M18 9l3 3-3 3",
  schema: "M9 4H8a2 2 0 0 0-2 2v4l-2 2 2 2v4a2 2 0 0 0 2 2h1M15 4h1a2 2 0 0 1 2 2v4l2 2-2 2v4a2 2 0 0 1-2 2h-1",
  brokers: "M4 4h16v7H4zM4 13h16v7H4zM7.5 7.5h.5M7.5 16.5h.5",
  move: "M4 8h15l-4-4M20 16H5l4 4",
  balance: "M5 20V10M12 20V4M19 20v-7",
  quorum: "M10 3h4v4h-4zM3 17h4v4H3zM17 17h4v4h-4zM11 7 6 17M13 7l5 10M7 19h10",
  log: "M4 6h1M9 6h11M4 12h1M9 12h11M4 18h1M9 18h11",
  user: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M5 21a7 6 0 0 1 14 0",
  shield: "M12 3 5 6v6c0 4 3 7 7 9 4-2 7-5 7-9V6l-7-3",
  gauge: "M5 19a9 9 0 1 1 14 0M12 14l4-5",
  search: "M11 4a7 7 0 1 0 0 14 7 7 0 0 0 0-14M16 16l5 5",
  plus: "M12 5v14M5 12h14",
  close: "M6 6l12 12M18 6 6 18",
  copy: "M9 9h11v11H9zM5 15H4V4h11v1",
  archive: "M3 4h18v5H3zM5 9v11h14V9M10 13h4",
  download: "M12 4v11M7 11l5 5 5-5M5 20h14",
  ok: `${CIRCLE}M8 12l3 3 5-6`,
  info: `${CIRCLE}M12 11v5M12 8v.1`,
  warning: "M12 4 2.5 20h19L12 4M12 10v4M12 17v.1",
  lock: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3",
  theme: "M20 14.5A8.5 8.5 0 1 1 9.5 4 7 7 0 0 0 20 14.5",
  logout: "M10 4H5v16h5M10 12h10l-4-4M20 12l-4 4",
  refresh: "M20 12a8 8 0 1 1-2.5-5.8L20 9M20 4v5h-5",
  book: "M5 4h14v16H7a2 2 0 0 1-2-2V4M5 18a2 2 0 0 1 2-2h12",
};

/** @typedef {keyof typeof PATHS} IconName */

/** @param {{name: IconName}} props */
export function Icon({ name }) {
  return html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${PATHS[name]} /></svg>`;
}
