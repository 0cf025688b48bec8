/** The template tag for all markup. Interpolated strings become text nodes or attribute values, never markup. */

import htm from "htm";
import { h } from "preact";

/** @typedef {import("preact").ComponentChildren} Content */

export const html = htm.bind(h);
