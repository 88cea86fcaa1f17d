// Knows whether the router answers, and has the one banner that says since when it does not.
//
// The page asks for `about.json` each second, whatever the view does. That needs no key, and adds nothing to the audit log.
// The answer also tells the router's settings, which a restart can change.

import { about, request } from "./api.js";
import { h, patch } from "./dom.js";
import { Patience } from "./patience.js";
import { localTime } from "./time.js";
import { sleep } from "./work.js";

const INTERVAL = 1000;
/** A question on a broken connection gets no answer, so a new one must follow. */
const TIMEOUT = 15_000;

/**
 * Its events:
 * - `lost`: the router has stopped answering.
 * - `resumed`: calls may succeed again, because the router is back or the user has signed in.
 * - `changed`: `about` has other settings, or has them for the first time.
 */
export const contact = new EventTarget();

const patience = new Patience();
/** @type {Map<object, number>} The polls that wait in vain, each with the time of its last answer. */
const unanswered = new Map();
let heardAt = Date.now();
let isSilent = false;
/** @type {string | undefined} The router's version when it served the page's files. */
let pageVersion;
/** @type {Promise<boolean> | undefined} */
let probing;

/**
 * @param {number} since In milliseconds since the Unix epoch.
 * @param {string} cause
 */
function warning(since, cause) {
  const headline = h("strong", {}, "Nothing is known since ", localTime(since), ".");
  return h("p", { class: "notice bad", role: "alert" }, headline, ` ${cause} What is dimmed may have changed.`);
}

function banner() {
  if (isSilent) return warning(heardAt, "The router does not answer: check that it is running.");
  if (unanswered.size > 0) return warning(Math.min(...unanswered.values()), "The router is running, but a request of this view has no answer.");
  const isOtherVersion = pageVersion !== undefined && pageVersion !== about.version;
  return isOtherVersion && h("p", { class: "notice first", role: "status" }, `The router now has version ${about.version}. Reload the page to get its console.`);
}

function render() {
  document.body.classList.toggle("silent", isSilent);
  patch(/** @type {HTMLElement} */ (document.querySelector("#contact")), banner());
}

function noteSilence() {
  if (isSilent) return;
  isSilent = true;
  render();
  contact.dispatchEvent(new Event("lost"));
}

/** @param {typeof about} answer */
function noteAnswer(answer) {
  const settings = () => JSON.stringify({ ...about, version: undefined });
  const before = pageVersion === undefined ? undefined : settings();
  const wasSilent = isSilent;
  Object.assign(about, answer);
  pageVersion ??= about.version;
  heardAt = Date.now();
  isSilent = false;
  render();
  if (settings() !== before) contact.dispatchEvent(new Event("changed"));
  if (wasSilent) contact.dispatchEvent(new Event("resumed"));
}

async function probe() {
  try {
    const text = await patience.wait(() => request("about.json", { signal: AbortSignal.timeout(TIMEOUT), priority: "high" }), noteSilence);
    noteAnswer(JSON.parse(text));
  } catch {
    noteSilence();
  }
  return !isSilent;
}

/** Asks the router now. If it does not answer, the banner says so, and the caller needs no error of its own. */
export function routerAnswers() {
  probing ??= probe().finally(() => (probing = undefined));
  return probing;
}

/**
 * Makes the banner warn of a poll's old facts.
 * @param {object} poll
 * @param {number} since The time of its last answer, in milliseconds since the Unix epoch.
 */
export function addUnanswered(poll, since) {
  unanswered.set(poll, since);
  render();
}

/** @param {object} poll */
export function removeUnanswered(poll) {
  if (unanswered.delete(poll)) render();
}

/** Runs as long as the page. */
export async function watchRouter() {
  document.addEventListener("visibilitychange", () => document.hidden || routerAnswers());
  await routerAnswers();
  for (;;) {
    await sleep(INTERVAL);
    if (!document.hidden) await routerAnswers();
  }
}
