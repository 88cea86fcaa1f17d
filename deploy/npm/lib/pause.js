// Pauses the effects of `rough`. The server has only a switch, so this class keeps track of who needs the pause.
"use strict";

/** Stands for a call of `pause`, which has no block. */
const PLAIN = Symbol();

class Pause {
  /** @type {Set<symbol>} */
  #holders = new Set();
  /** @type {Promise<unknown>} */
  #last = Promise.resolve();
  #send;

  /** @param {(control: string, request: object) => Promise<unknown>} send */
  constructor(send) {
    // The `resume` of one block must not overtake the `pause` of the next.
    this.#send = async (/** @type {string} */ control, request = {}) => {
      const sent = this.#last.then(() => send(control, request));
      this.#last = sent.catch(() => {});
      await sent;
    };
  }

  /** @param {symbol} holder */
  take(holder = PLAIN) {
    this.#holders.add(holder);
    return this.#send("pause");
  }

  /** @param {symbol} holder A block that has outlived its test no longer counts, and leaves the next test alone. */
  async release(holder = PLAIN) {
    if (this.#holders.delete(holder) && this.#holders.size === 0) await this.#send("resume");
  }

  /**
   * Sends a control that ends the pause for all holders.
   * @param {"begin" | "resume"} control
   */
  end(control, request = {}) {
    this.#holders.clear();
    return this.#send(control, request);
  }

  /** A reset ends the server's pause, but open blocks still need it. */
  async afterReset() {
    this.#holders.delete(PLAIN);
    if (this.#holders.size > 0) await this.#send("pause");
  }

  /**
   * @template T
   * @param {() => T} block
   * @returns {Promise<Awaited<T>>}
   */
  async during(block) {
    if (typeof block !== "function") throw new TypeError("minidynamo: paused needs a function, such as async () => {}");
    const holder = Symbol();
    try {
      await this.take(holder);
      const result = await block();
      await this.release(holder);
      return result;
    } catch (error) {
      // The block's error matters more than a failure to resume.
      await this.release(holder).catch(() => {});
      throw error;
    }
  }
}

exports.Pause = Pause;
