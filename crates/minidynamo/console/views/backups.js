// The histories and backups of all tables, also of deleted ones.

import { call, listTables, may } from "../api.js";
import { button, card, failed, h, patch, show, withCommands } from "../dom.js";
import { backupList, createBackup, mayBackUp } from "../tables/backups.js";
import { historyList } from "../tables/histories.js";

/** @typedef {import("../api.js").Status} Status */

/**
 * The addresses of the routers that lack the active key. Such a router reports trouble with the store.
 * @param {Status} status
 */
function routersWithoutKey({ backup_encryption: encryption, routers }) {
  const key = encryption?.active_key;
  return key ? routers.filter((it) => it.backup_store_trouble && !it.backup_keys?.includes(key)).map((it) => it.address) : [];
}

/** @param {Status} status */
function isKeyMissingEverywhere(status) {
  return status.routers.length > 0 && routersWithoutKey(status).length === status.routers.length;
}

/** @param {Status} status */
function describeActiveKey(status) {
  const key = status.backup_encryption?.active_key;
  const advice = "Add it to the file of --backup-keys.";
  if (isKeyMissingEverywhere(status)) return `No backups can be made, because no router has the active key ${key}. ${advice}`;
  const lacking = routersWithoutKey(status);
  const exception = lacking.length > 0 ? ` Routers that lack it make no backups: ${lacking.join(", ")}. ${advice}` : "";
  return `New backups are encrypted with key ${key}.${exception}`;
}

/** @param {Status} status */
function describeEncryption(status) {
  const trouble = status.backup_encryption?.trouble;
  switch (status.backup_encryption?.state) {
    case "on":
      return `${describeActiveKey(status)}${trouble ? ` The active key stays as it is: ${trouble}.` : ""}`;
    case "waiting":
      return `New backups are not encrypted yet${trouble ? `: ${trouble}` : ""}.`;
    case "unknown":
      return `The active backup key is unknown: ${trouble}.`;
    default:
      return "New backups are not encrypted.";
  }
}

/**
 * A line that keeps itself up to date.
 * @param {import("../page.js").Page} page
 * @param {HTMLButtonElement} createButton It is disabled while no router can make a backup.
 */
function encryptionLine(page, createButton) {
  const errors = h("div");
  const line = h("div", { class: "live" });
  page.poll(errors, async () => {
    /** @type {Status} */
    const status = await call("status");
    const hasTrouble = Boolean(status.backup_encryption?.trouble) || routersWithoutKey(status).length > 0;
    patch(line, h("p", { class: hasTrouble ? "notice warning" : "hint" }, withCommands(describeEncryption(status))));
    createButton.disabled = isKeyMissingEverywhere(status);
    return hasTrouble ? 5000 : 30_000;
  });
  return h("div", {}, errors, line);
}

/** @param {import("../page.js").Page} page */
export function backupsView(page) {
  const [errors, list] = [h("div"), backupList(page)];
  const create = async () => {
    try {
      const names = (await listTables()).tables.filter((table) => table.state === "available").map((table) => table.name);
      if (names.length === 0) throw new Error("There is no table to back up. Create one first.");
      show(errors);
      createBackup(names, list.refresh);
    } catch (error) {
      show(errors, failed(error));
    }
  };
  const createButton = button("Create backup", create, { class: "primary" });
  page.title("Backups", mayBackUp() && createButton);
  if (may("operator")) page.root.append(encryptionLine(page, createButton));
  page.root.append(errors, card("Histories", null, historyList(page).element), card("Backups", null, list.element));
}
