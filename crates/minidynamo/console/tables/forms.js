// Creates and deletes tables.

import { dynamodb } from "../api.js";
import { ask, askToDelete, tell, toast } from "../dialogs.js";
import { button, field, h, input } from "../dom.js";
import { address, go } from "../page.js";
import { keyFields } from "./attributes.js";
import { wayBackNotice } from "./recovery.js";
import { changeProtection } from "./settings.js";

/**
 * A field for the name of a table, an index or a backup.
 * @param {string} [value]
 */
export function nameInput(value = "") {
  const name = input({ value, required: true, pattern: "[\\w.\\-]{3,255}", title: "3 to 255 letters, digits, _, - and ." });
  name.onchange = () => (name.value = name.value.trim());
  return name;
}

export function createTable() {
  const [name, keys] = [nameInput(), keyFields()];
  const shards = input({ type: "number", min: 1, max: 4096, placeholder: "the cluster's default" });
  const hint = h("p", { class: "hint" }, "Shards split as they grow. Give more to a table that is small and busy.");
  ask({ title: "Create a table", submit: "Create" }, [field("Name", name), keys.elements, field("Shards", shards), hint], async () => {
    const { schema, definitions } = await keys.read();
    await dynamodb("CreateTable", {
      TableName: name.value,
      KeySchema: schema,
      AttributeDefinitions: definitions,
      BillingMode: "PAY_PER_REQUEST",
      Tags: shards.value ? [{ Key: "minidynamo:shards", Value: String(shards.valueAsNumber) }] : undefined,
    });
    toast(`Created the table ${name.value}.`);
    go(address(["tables", name.value]));
  });
}

/**
 * @param {import("../api.js").Table} table
 * @param {() => void} changed Called if the user turns the table's protection off.
 */
export function deleteTable(table, changed) {
  const name = table.TableName;
  if (table.DeletionProtectionEnabled) {
    const turnOff = () => {
      dialog.close();
      changeProtection(table, changed);
    };
    const reason = h("p", {}, "Nobody can delete it while its deletion protection is on.");
    const dialog = tell(`The table ${name} is protected`, [reason, h("div", {}, button("Change deletion protection", turnOff))]);
    return;
  }
  const warning = [h("p", {}, "This deletes all of its items and indexes. Its backups stay."), wayBackNotice(name, "table")];
  askToDelete("table", name, warning, async () => {
    await dynamodb("DeleteTable", { TableName: name });
    toast(`Deleted the table ${name}.`);
    go(address(["tables"]));
  });
}
