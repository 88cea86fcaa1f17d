// Decides when an answer is late.

/** In milliseconds. With the pause between two questions, the user learns of a silence within five seconds. */
const LEAST = 3000;
const REMEMBERED = 10;

/** How long to wait for a repeated question. It grows if answers are often slow, so a large cluster does not get a warning each time. */
export class Patience {
  /** @type {number[]} Of the last answers, in milliseconds. */
  #durations = [];

  /**
   * @template T
   * @param {() => Promise<T>} ask
   * @param {() => void} late Is called if the answer takes unusually long. The question stays open.
   * @param {number} [least] In milliseconds.
   */
  async wait(ask, late, least = 0) {
    // A single slow answer is an outage, and says nothing about the next one.
    const secondLongest = this.#durations.toSorted((a, b) => b - a)[1] ?? 0;
    const timer = setTimeout(late, Math.max(LEAST, least, 2 * secondLongest));
    const begun = performance.now();
    try {
      const answer = await ask();
      this.#durations = [...this.#durations, performance.now() - begun].slice(-REMEMBERED);
      return answer;
    } finally {
      clearTimeout(timer);
    }
  }
}
