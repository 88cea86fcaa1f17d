// The backups of all tables, also of deleted ones.

import { listTables, may } from "../api.js";
import { button, failed, h, show } from "../dom.js";
import { backupList, createBackup } from "../tables/backups.js";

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
  page.title("Backups", may("admin") && button("Create backup", create, { class: "primary" }));
  page.root.append(errors, h("div", { class: "card" }, list.element));
}
