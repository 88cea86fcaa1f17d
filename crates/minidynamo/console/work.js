// Runs many requests: a few at a time, and again if the cluster asks for that.

import { hasReason } from "./api.js";

const AT_ONCE = 4;
/** With the pauses between them, these attempts take about 10 s, which is enough for an election. */
export const MOST_ATTEMPTS = 8;
/** The request has had no effect, and may succeed a moment later. */
const PASSING = ["NO_QUORUM", "NO_LEADER", "SHARD_NOT_HOSTED", "COORDINATION_UNAVAILABLE", "OVERLOADED", "TRANSACTION_CONFLICT"];

/** @param {number} millis */
export function sleep(millis) {
  return new Promise((resolve) => setTimeout(resolve, millis));
}

/**
 * Waits longer after each failed attempt.
 * @param {number} attempt From 1.
 */
export function backOff(attempt) {
  return sleep(50 * 2 ** attempt * (0.5 + Math.random() / 2));
}

/**
 * Repeats a request while it fails for a reason that passes.
 * @template T
 * @param {() => Promise<T>} request
 * @param {AbortSignal} stop
 * @param {...string} reasons Further reasons to repeat it.
 * @returns {Promise<T>}
 */
export async function withRetries(request, stop, ...reasons) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await request();
    } catch (error) {
      if (attempt === MOST_ATTEMPTS || !hasReason(error, ...PASSING, ...reasons)) throw error;
      await backOff(attempt);
      stop.throwIfAborted();
    }
  }
}

/**
 * Runs a step for each task. After an error or a stop, it begins no further one, and throws once the running ones have ended.
 * @template T
 * @param {T[]} tasks
 * @param {AbortSignal} stop
 * @param {(task: T) => Promise<unknown>} step
 */
export async function forEach(tasks, stop, step) {
  /** @type {unknown[]} */
  const errors = [];
  let begun = 0;
  const work = async () => {
    while (begun < tasks.length && errors.length === 0 && !stop.aborted) await step(tasks[begun++]).catch((error) => errors.push(error));
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
  if (errors.length > 0) throw errors[0];
  if (begun < tasks.length) stop.throwIfAborted();
}
