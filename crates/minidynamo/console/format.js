// Numbers and times for people.

const WHOLE = new Intl.NumberFormat("en");
const SHORT = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const RELATIVE = new Intl.RelativeTimeFormat("en");
const TIME = /** @type {const} */ ({ hour: "numeric", minute: "2-digit", second: "2-digit", timeZoneName: "short" });
const MOMENT = new Intl.DateTimeFormat(undefined, { year: "numeric", month: "short", day: "numeric", ...TIME });
const CLOCK = new Intl.DateTimeFormat(undefined, TIME);

/** Sorts texts with the numbers in them by value, such as addresses. */
export const { compare } = new Intl.Collator("en", { numeric: true });

/** @param {number} value */
export function number(value) {
  return WHOLE.format(value);
}

/** @param {number} value */
export function short(value) {
  return SHORT.format(value);
}

/**
 * @param {number} value
 * @param {string} noun
 */
export function count(value, noun) {
  return `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/**
 * An error or a message of the router, as a sentence that another one can follow.
 * @param {unknown} error
 */
export function sentence(error) {
  const text = error instanceof Error ? error.message : String(error);
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith(".") ? "" : "."}`;
}

/**
 * Leaves out a kind of which there are none.
 * @param {number} read
 * @param {number} write
 */
export function capacityUnits(read, write) {
  return [read > 0 && count(read, "read unit"), write > 0 && count(write, "write unit")].filter(Boolean).join(", ");
}

/** @param {number} value */
export function bytes(value) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), units.length - 1);
  return `${short(value / 1024 ** power)} ${units[power]}`;
}

/**
 * The local date and time, with the zone.
 * @param {number} seconds Since the Unix epoch.
 */
export function moment(seconds) {
  return MOMENT.format(seconds * 1000);
}

/** @param {number} seconds Since the Unix epoch. */
export function age(seconds) {
  const minutes = Math.floor((Date.now() / 1000 - seconds) / 60);
  if (minutes < 1) return "just now";
  if (minutes < 120) return RELATIVE.format(-minutes, "minute");
  if (minutes < 2 * 1440) return RELATIVE.format(-Math.floor(minutes / 60), "hour");
  return RELATIVE.format(-Math.floor(minutes / 1440), "day");
}

/**
 * The local time of day, with the zone.
 * @param {number} seconds Since the Unix epoch.
 */
export function clock(seconds) {
  return CLOCK.format(seconds * 1000);
}

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 120) return `${Math.floor(seconds)} s`;
  return seconds < 7200 ? `${Math.floor(seconds / 60)} min` : `${number(Math.floor(seconds / 3600))} h`;
}
