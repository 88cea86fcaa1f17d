// What all views share: their addresses, their heading, and polling that ends with them.

import { may } from "./api.js";
import { h } from "./dom.js";
import { Poll } from "./poll.js";

/**
 * The address of a view. Empty parameters are left out.
 * @param {string[]} path
 * @param {Record<string, string | undefined>} [parameters]
 */
export function address(path, parameters = {}) {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters)) if (value) query.set(name, value);
  return `#/${path.map(encodeURIComponent).join("/")}${query.size > 0 ? "?" : ""}${query}`;
}

/**
 * Shows a view, or loads it again if it is the current one.
 * @param {string} hash
 */
export function go(hash) {
  if (location.hash === hash) dispatchEvent(new Event("hashchange"));
  else location.hash = hash;
}

/** One visit of a view. */
export class Page {
  root = h("div", { class: "page" });
  #closing = new AbortController();
  /** Tells that the user has left the view. */
  closed = this.#closing.signal;
  hash = location.hash;
  /** Whether leaving would lose what the user has typed. */
  hasEdits = () => false;
  /** The view could not load, so it must try again when the router is back. */
  isIncomplete = false;
  #hasInput = false;

  /** @param {URLSearchParams} parameters */
  constructor(parameters) {
    this.parameters = parameters;
    // The address keeps what a field for searching has.
    this.root.addEventListener("input", ({ target }) => (this.#hasInput ||= !(target instanceof HTMLInputElement && target.type === "search")));
    this.root.addEventListener("submit", () => (this.#hasInput = true));
  }

  /** Whether loading the view again could lose some of the user's work. */
  get isInUse() {
    return this.#hasInput || this.hasEdits() || document.querySelector("dialog[open]") !== null;
  }

  get isOpen() {
    return !this.closed.aborted;
  }

  close() {
    this.#closing.abort();
  }

  /**
   * Adds the heading.
   * @param {string} title
   * @param {...import("./dom.js").Child} actions
   */
  title(title, ...actions) {
    if (this.isOpen) document.title = `${title} · Mini-DynamoDB`;
    this.root.append(h("div", { class: "heading" }, h("h1", {}, title), h("div", { class: "actions" }, ...actions)));
  }

  /**
   * Adds the heading and the tabs of a table's views.
   * @param {string} table
   * @param {"Details" | "Items" | "Changes" | "Stream"} current
   * @param {...import("./dom.js").Child} actions
   */
  tableTitle(table, current, ...actions) {
    const tab = (/** @type {string} */ text, /** @type {string[]} */ ...path) =>
      h("a", { href: address(["tables", table, ...path]), "aria-current": text === current && "page" }, text);
    this.title(table, ...actions);
    this.root.append(h("nav", { class: "tabs", "aria-label": "Table" }, tab("Details"), tab("Items", "items"), may("operator") && tab("Changes", "changes"), tab("Stream", "stream")));
  }

  /**
   * Runs `step` again and again while the view is open and visible. It waits while the key lacks the right.
   * @param {HTMLElement} errors Shows the last step's error. Its later siblings with the class `live` are dimmed while they are outdated.
   * @param {() => Promise<number>} step Returns the pause before the next one, in milliseconds, or `PAUSED`.
   * @returns {() => void} Ends the current pause.
   */
  poll(errors, step) {
    const poll = new Poll(errors, step, this.closed);
    void poll.run();
    return () => poll.wake();
  }
}
