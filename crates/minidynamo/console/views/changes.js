// What has changed in a table between two times, from its history.

import { about, describeTable, hasReason, may } from "../api.js";
import { readChanges } from "../changes/job.js";
import { ChangeList } from "../changes/list.js";
import { form } from "../dialogs.js";
import { button, card, empty, h, loading, patch, show } from "../dom.js";
import { number, sentence } from "../format.js";
import { go } from "../page.js";
import { whileTableExists } from "../tables/presence.js";
import { offeredTimes, readRecovery } from "../tables/recovery.js";
import { changeRecovery } from "../tables/settings.js";
import { timeField, utc } from "../time.js";

const FIRST_PERIOD_SECONDS = 30 * 60;

/**
 * The router's refusal of a time is written for a restore.
 * @param {unknown} error
 * @param {string} name
 */
async function inTermsOfChanges(error, name) {
  if (!hasReason(error, "INVALID_REQUEST") || error.details.cause !== "TIME_OUTSIDE_HISTORY") return error;
  const { periods } = await readRecovery(name);
  return periods.length > 0 ? new Error(`${offeredTimes(periods, true)} Choose a period within them.`) : error;
}

/**
 * The job is costly, so only the user begins it, and no address does.
 * @param {import("../page.js").Page} page
 * @param {string} name
 * @param {import("../tables/recovery.js").Period} history
 * @param {boolean} isLocked Some times are locked, perhaps the newest ones.
 * @param {HTMLElement} results
 */
function periodForm(page, name, { EarliestRestorableDateTime: earliest, LatestRestorableDateTime: latest }, isLocked, results) {
  const from = timeField("From", { first: Math.max(earliest, Math.floor(latest) - FIRST_PERIOD_SECONDS) });
  const until = timeField("Until", isLocked ? { first: latest } : { ifEmpty: "now" });
  const hint = h("span", { class: "hint apart" }, `The history begins at ${utc(earliest)}. The cluster reads a full copy of the table, however short the period is.`);
  let running = new AbortController();
  page.closed.addEventListener("abort", () => running.abort());
  return form([h("div", { class: "period" }, from.element, until.element)], [hint, h("button", { class: "primary" }, "Show changes")], async () => {
    const { signal } = (running = new AbortController());
    const progress = h("span", {}, "Reading the history…");
    const advance = (/** @type {number} */ read, /** @type {number} */ all) => all > 0 && patch(progress, `Compared ${number(read)} of ${number(all)} items…`);
    show(results, h("div", { class: "card" }, h("p", { class: "loading", role: "status" }, progress, h("br"), button("Stop", () => running.abort(), { class: "small" }))));
    try {
      const table = await describeTable(name);
      const found = await readChanges({ TableName: name, FromTime: from.read(), ToTime: until.read() }, signal, advance);
      if (found.tableId !== table.TableId) throw new Error("These changes belong to another table with this name. Choose a later period.");
      const none = h("div", { class: "card" }, empty("No changes", `All items were the same at ${utc(found.from)} and at ${utc(found.until)}.`));
      show(results, found.changes.length > 0 ? new ChangeList(table, found).element : none);
    } catch (error) {
      show(results);
      if (!signal.aborted) throw await inTermsOfChanges(error, name);
    }
  });
}

/**
 * @param {import("../page.js").Page} page
 * @param {string} name
 */
async function showChanges(page, name) {
  const [content, results] = [h("div", { class: "card" }, loading("the history")), h("div")];
  page.tableTitle(name, "Changes");
  page.root.append(content, results);
  if (!may("operator")) return show(content, empty("Your key may not see changes", "That needs the permission operator."));
  if (!about.backup_store) return show(content, empty("This router has no backup store", "Changes come from point-in-time recovery. Start all routers with --backup-store."));
  const { days, periods, locked } = await readRecovery(name);
  const reload = () => page.isOpen && go(page.hash);
  if (days === 0) {
    const turnOn = button("Turn on point-in-time recovery", () => changeRecovery(name, 0, reload), { class: "primary" });
    return show(content, empty("Point-in-time recovery is off", "With it, this tab shows what has changed in any period, and undoes it.", h("br"), turnOn));
  }
  if (periods.length === 0) {
    const reason = locked ? `It is locked. ${sentence(locked)}` : "Its first full copy is not complete, or the router can't read the backup store.";
    return show(content, empty("The history offers no time yet", reason, h("br"), button("Look again", reload)));
  }
  const lock = locked && h("p", { class: "notice warning" }, `Some times are locked. ${sentence(locked)}`);
  return content.replaceWith(card("Period", null, lock, periodForm(page, name, periods[periods.length - 1], Boolean(locked), results)));
}

export const changesView = whileTableExists(showChanges);
