// Says that a table has columns out of sight. Many browsers hide their scroll bars.

import { button, h, patch } from "../dom.js";
import { count } from "../format.js";

/**
 * Adds buttons that count the columns beyond each edge, and scroll to them. The style sheet marks that edge in each row.
 * @param {HTMLElement} region It scrolls, and contains a table.
 */
export function withOverflow(region) {
  const headers = [...region.querySelectorAll("thead th")];
  const [back, on] = [-1, 1].map((direction) => button("", () => region.scrollBy({ left: (direction * measure().room * 2) / 3 }), { class: "link" }));
  const buttons = h("div", { class: "heading" }, h("span", {}, back), on);

  function measure() {
    const { left, right } = region.getBoundingClientRect();
    const boxes = headers.map((header) => header.getBoundingClientRect());
    // On a wide screen, the first column stays in place and covers the others.
    const fixed = getComputedStyle(headers[0]).position === "sticky" ? boxes.shift() : undefined;
    const start = fixed?.right ?? left;
    // Widths have fractions of a pixel.
    return { before: boxes.filter((it) => it.left < start - 1).length, after: boxes.filter((it) => it.right > right + 1).length, room: Math.max(right - start, 60) };
  }

  function update() {
    if (!region.isConnected || headers.length === 0) return;
    const { before, after } = measure();
    patch(back, `← ${count(before, "more column")}`);
    patch(on, `${count(after, "more column")} →`);
    [back.hidden, on.hidden, buttons.hidden] = [before === 0, after === 0, before + after === 0];
    region.classList.toggle("more-before", before > 0);
    region.classList.toggle("more-after", after > 0);
  }

  buttons.hidden = true;
  region.onscroll = update;
  new ResizeObserver(update).observe(region);
  return h("div", { class: "overflow" }, buttons, region);
}
