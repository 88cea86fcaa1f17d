// Keeps a part of a view up to date, and marks it as outdated whenever it is not.

import { hasReason } from "./api.js";
import { addUnanswered, contact, removeUnanswered, routerAnswers } from "./contact.js";
import { failed, h, patch } from "./dom.js";
import { Patience } from "./patience.js";
import { localTime } from "./time.js";

/** A step returns this if the user has paused the view, so that it has asked nothing. The next step waits for `wake`. */
export const PAUSED = -1;
const UNTIL_WOKEN = Infinity;
const AFTER_AN_ERROR = 2000;

export class Poll {
  #errors;
  #step;
  #closed;
  #patience = new Patience();
  /** @type {number | undefined} When a step last succeeded, in milliseconds since the Unix epoch. */
  #answeredAt;
  /** The pause after that step. */
  #interval = 0;
  /** The next step must follow the running one at once. */
  #isDue = false;
  #endPause = () => {};

  /**
   * See `Page.poll`.
   * @param {HTMLElement} errors
   * @param {() => Promise<number>} step
   * @param {AbortSignal} closed
   */
  constructor(errors, step, closed) {
    this.#errors = errors;
    this.#step = step;
    this.#closed = closed;
  }

  wake() {
    this.#isDue = true;
    this.#endPause();
  }

  /** Runs until the view closes. */
  async run() {
    const signal = this.#closed;
    contact.addEventListener("lost", () => this.#leaveToBanner(), { signal });
    contact.addEventListener("resumed", () => this.wake(), { signal });
    document.addEventListener("visibilitychange", () => this.#isOutdated && this.wake(), { signal });
    signal.addEventListener("abort", () => removeUnanswered(this));
    while (!signal.aborted) {
      this.#isDue = false;
      if (document.hidden) this.#markOutdated();
      const pause = document.hidden ? UNTIL_WOKEN : await this.#attempt();
      await new Promise((resolve) => {
        this.#endPause = () => resolve(null);
        if (this.#isDue || pause !== UNTIL_WOKEN) setTimeout(resolve, this.#isDue ? 0 : pause);
      });
    }
  }

  get #isOutdated() {
    return this.#errors.classList.contains("outdated");
  }

  #markOutdated() {
    this.#errors.classList.add("outdated");
  }

  #leaveToBanner() {
    this.#markOutdated();
    this.#errors.querySelector("[role=alert]")?.remove();
  }

  /** @param {number} since */
  #warn(since) {
    this.#markOutdated();
    if (!this.#closed.aborted && this.#errors.isConnected && !this.#errors.hasChildNodes()) addUnanswered(this, since);
  }

  /** @returns {Promise<number>} The pause before the next attempt. */
  async #attempt() {
    const since = this.#answeredAt;
    // Before the first answer, the view says that it is loading.
    const late = () => since !== undefined && this.#warn(since);
    this.#errors.querySelector(".paused")?.remove();
    try {
      // For what is asked only once a minute, a few seconds don't matter.
      const pause = await this.#patience.wait(this.#step, late, this.#isOutdated ? 0 : this.#interval / 2);
      return this.#succeed(pause);
    } catch (error) {
      return this.#fail(error);
    }
  }

  /** @param {number} pause */
  #succeed(pause) {
    removeUnanswered(this);
    this.#errors.classList.remove("outdated");
    if (pause === PAUSED) {
      patch(this.#errors, h("p", { class: "notice first paused", role: "status" }, "Paused. ", this.#lastAnswer()));
      return UNTIL_WOKEN;
    }
    patch(this.#errors);
    this.#answeredAt = Date.now();
    this.#interval = pause;
    return pause;
  }

  /** @param {unknown} error */
  async #fail(error) {
    this.#markOutdated();
    const since = this.#answeredAt;
    const isUnanswered = since !== undefined && hasReason(error, "ROUTER_UNAVAILABLE");
    if (!(await routerAnswers()) || isUnanswered) {
      this.#leaveToBanner();
      if (since !== undefined) this.#warn(since);
      return AFTER_AN_ERROR;
    }
    removeUnanswered(this);
    const notice = failed(error);
    // That a table is gone is itself a present fact.
    if (since !== undefined && !hasReason(error, "TABLE_NOT_FOUND")) notice.append(h("p", {}, this.#lastAnswer()));
    patch(this.#errors, notice);
    return hasReason(error, "PERMISSION_DENIED", "UNAUTHENTICATED") ? UNTIL_WOKEN : AFTER_AN_ERROR;
  }

  #lastAnswer() {
    return this.#answeredAt !== undefined && ["The view is from ", localTime(this.#answeredAt), "."];
  }
}
