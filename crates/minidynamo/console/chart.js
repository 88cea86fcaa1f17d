// A small line chart of up to the last hour.

import { h, svg } from "./dom.js";
import { short } from "./format.js";

/** @typedef {import("./metrics.js").Point} Point */

const [WIDTH, HEIGHT] = [300, 100];
/** The least time on the axis, in milliseconds. It grows as points arrive. */
const LEAST_SPAN = 30_000;
/** Points that are further apart leave a gap in the lines. */
const GAP = 10_000;

/**
 * The next of 1, 2, 5, 10, 20 and so on.
 * @param {number} value
 */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return ([1, 2, 5].find((step) => step * power >= value) ?? 10) * power;
}

/**
 * @param {string} title
 * @param {string} unit
 * @param {Point[]} points
 * @param {[import("./metrics.js").Figure, string][]} series What to draw, each with the class of its colour.
 */
export function chart(title, unit, points, series) {
  const last = points.at(-1);
  const now = last?.time ?? 0;
  const span = Math.max(now - (points[0]?.time ?? 0), LEAST_SPAN);
  const ago = (/** @type {number} */ millis) => (millis < 200_000 ? `${Math.round(millis / 1000)} s ago` : `${Math.round(millis / 60_000)} min ago`);
  const top = roundUp(Math.max(1, ...series.flatMap(([name]) => points.map((point) => point[name] || 0))));
  const lines = series.map(([name, colour]) => {
    const steps = points.map((point, position) => {
      const [value, previous] = [point[name], points[position - 1]];
      if (value === null) return "";
      const place = `${(WIDTH * (1 - (now - point.time) / span)).toFixed(1)} ${(HEIGHT * (1 - value / top)).toFixed(1)}`;
      // A point between two gaps becomes a dot.
      return !previous || previous[name] === null || point.time - previous.time > GAP ? `M${place}h0` : `L${place}`;
    });
    return svg("path", { class: `line ${colour}`, d: steps.join("") });
  });
  const legend = series.map(([name, colour]) => {
    const value = last?.[name] ?? null;
    return h("span", { class: `key ${colour}` }, h("strong", { class: "present" }, value === null ? "–" : short(value)), ` ${name}`);
  });
  const grid = svg("path", { class: "grid", d: [0, HEIGHT / 2, HEIGHT].map((y) => `M0 ${y}H${WIDTH}`).join("") });
  const picture = svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none" }, grid, lines.reverse());
  const axis = (/** @type {string} */ name, /** @type {string[]} */ labels) => h("div", { class: name }, labels.map((it) => h("span", {}, it)));
  return h(
    "section",
    { class: "card chart" },
    h("h2", {}, title, h("small", {}, ` ${unit}`)),
    h("p", { class: "legend" }, legend),
    h(
      "div",
      { class: "plot", "aria-hidden": "true" },
      axis("values", [top, top / 2, 0].map(short)),
      picture,
      axis("times present", [ago(span), ago(span / 2), "now"]),
    ),
  );
}
