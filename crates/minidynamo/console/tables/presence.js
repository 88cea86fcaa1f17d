// Keeps a view from offering a table that is gone, or that has changed since the view was loaded.

import { describeTable, hasReason } from "../api.js";
import { toast } from "../dialogs.js";
import { empty, h, show } from "../dom.js";
import { sentence } from "../format.js";
import { address, go } from "../page.js";

/** @typedef {import("../page.js").Page} Page */

/**
 * A button's handler that opens a dialog with the table's present definition.
 * @param {Page} page
 * @param {string} name
 * @param {(table: import("../api.js").Table) => unknown} open
 */
export function withTable(page, name, open) {
  return () =>
    describeTable(name).then(
      (table) => page.isOpen && !document.querySelector("dialog[open]") && open(table),
      (error) => toast(sentence(error)),
    );
}

/** @param {string} name */
function isGone(name) {
  return describeTable(name).then(() => false, (error) => hasReason(error, "TABLE_NOT_FOUND", "TABLE_NOT_READY"));
}

/**
 * Replaces the view, and loads it again once a table has this name.
 * @param {Page} page
 * @param {string} name
 */
function showGone(page, name) {
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  const draft = page.hasEdits() && page.root.querySelector("form");
  const links = [h("a", { href: address(["backups"]) }, "Look for a backup"), ", or ", h("a", { href: address(["tables"]) }, "see all tables"), "."];
  show(page.root);
  page.title(name);
  page.root.append(h("div", { class: "card", role: "alert" }, empty("There is no such table", "It may have been deleted. ", links)));
  if (draft) return page.root.append(unsaved(draft));
  page.poll(h("div"), async () => {
    await describeTable(name);
    if (page.isOpen && location.hash === page.hash) go(page.hash);
    return 2000;
  });
}

/**
 * What the user has typed, only to be copied.
 * @param {HTMLFormElement} form
 */
function unsaved(form) {
  for (const button of form.querySelectorAll("button")) button.remove();
  for (const list of form.querySelectorAll("select")) list.disabled = true;
  for (const field of [...form.querySelectorAll("input"), ...form.querySelectorAll("textarea")]) field.readOnly = true;
  return h("div", { class: "card" }, h("p", { class: "notice warning" }, "Your changes are not saved. Copy what you want to keep."), form);
}

/**
 * Runs a view of a table, and replaces it once a request finds that the table is gone.
 * @param {(page: Page, name: string) => unknown} view
 * @returns {(page: Page, name: string) => Promise<void>}
 */
export function whileTableExists(view) {
  return async (page, name) => {
    /** @type {Promise<boolean> | undefined} */
    let verdict;
    // The failed request may have been for an index, for another table, or for one that is still being created.
    const verify = async () => {
      const gone = await isGone(name);
      if (!gone) verdict = undefined;
      else if (page.isOpen) showGone(page, name);
      return gone;
    };
    addEventListener("tablenotfound", () => (verdict ??= verify()), { signal: page.closed });
    try {
      await view(page, name);
    } catch (error) {
      if (!(await verdict)) throw error;
    }
  };
}
