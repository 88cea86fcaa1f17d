// The histories and backups of all tables, also of deleted ones.

import { call, listTables, may } from "../api.js";
import { button, card, failed, h, patch, show } from "../dom.js";
import { backupList, createBackup, mayBackUp } from "../tables/backups.js";
import { historyList } from "../tables/histories.js";

/** @param {import("../api.js").Status["backup_encryption"]} encryption */
function describeEncryption(encryption) {
  const trouble = encryption?.trouble;
  switch (encryption?.state) {
    case "on":
      return `New backups are encrypted with key ${encryption.active_key}.${trouble ? ` Another key waits: ${trouble}.` : ""}`;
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
 */
function encryptionLine(page) {
  const errors = h("div");
  const line = h("div", { class: "live" });
  page.poll(errors, async () => {
    /** @type {import("../api.js").Status} */
    const { backup_encryption: encryption } = await call("status");
    patch(line, h("p", { class: encryption?.trouble ? "notice warning" : "hint" }, describeEncryption(encryption)));
    return 30_000;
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
  page.title("Backups", mayBackUp() && button("Create backup", create, { class: "primary" }));
  if (may("operator")) page.root.append(encryptionLine(page));
  page.root.append(errors, card("Histories", null, historyList(page).element), card("Backups", null, list.element));
}
