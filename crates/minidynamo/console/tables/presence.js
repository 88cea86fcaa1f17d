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
      (table) => page.isOpen && !document.querySelector("dialog") && open(table),
      (error) => toast(sentence(error)),
    );
}
