// Recovers data and does everyday tasks in Chromium. The argument is the URL of a console whose router has the function `mail`.
const assert = require("node:assert/strict");
const { buffer } = require("node:stream/consumers");
const { setTimeout: sleep } = require("node:timers/promises");
const { MARKUP, DIGITS, secretOf, click, press, follow, fill, see, open, signIn, signOut, run } = require("./user.cjs");

const [url] = process.argv.slice(2);
const ODD_NAME = `it's "a.b"`;
const UNKNOWN = { status: 400, json: { error: { reason: "OUTCOME_UNKNOWN", message: "the answer was lost" } } };

let page;
let hasKeys;

/** Calls the router as another user would meanwhile. */
async function dynamodb(operation, request) {
  const headers = { "x-minidynamo-console": "1", ...(hasKeys && { authorization: `Basic ${btoa(`operator:${secretOf("operator")}`)}` }) };
  const response = await fetch(`${url}/api/dynamodb/${operation}`, { method: "POST", headers, body: JSON.stringify({ TableName: operation.endsWith("Mapping") ? undefined : "shop", ...request }) });
  assert.ok(response.ok, await response.clone().text());
  return response.json();
}

const key = (id) => ({ id: { S: id } });
const product = (id, price, stock) => ({ ...key(id), price: { N: `${price}` }, stock: { N: `${stock}` } });
/** Its time would be an expiry that has passed. */
const GONE = { ...product("gone", 6, 10), seen: { N: `${Math.floor(Date.now() / 1000) - 60}` } };
const put = (...items) => Promise.all(items.map((Item) => dynamodb("PutItem", { Item })));
const stored = async (id) => (await dynamodb("GetItem", { Key: key(id), ConsistentRead: true })).Item;
const scan = async (TableName = "shop") => (await dynamodb("Scan", { TableName, ConsistentRead: true })).Items.sort((a, b) => a.id.S.localeCompare(b.id.S));
const row = (name) => page.getByRole("row", { name });
const offers = (name) => page.getByRole("button", { name }).allTextContents();
const choose = (name, content) => page.getByLabel("File", { exact: true }).setInputFiles({ name, mimeType: "text/plain", buffer: Buffer.from(content) });
/** Answers the next calls of an operation in the router's place. */
const intercept = (operation, handler, times = 1) => page.route(`**/dynamodb/${operation}`, handler, { times });

/** A time between the writes before and after it, as a field takes it. */
async function moment() {
  await sleep(5);
  const time = new Date().toISOString().slice(0, -1).replace(/\.?0+$/, "").replace(/:00$/, "");
  await sleep(5);
  return time;
}

async function createTable() {
  const definitions = ["id", "shelf"].map((AttributeName) => ({ AttributeName, AttributeType: "S" }));
  const [KeySchema, byShelf] = definitions.map(({ AttributeName }) => [{ AttributeName, KeyType: "HASH" }]);
  await dynamodb("CreateTable", {
    KeySchema,
    AttributeDefinitions: definitions,
    GlobalSecondaryIndexes: [{ IndexName: "by-shelf", KeySchema: byShelf, Projection: { ProjectionType: "KEYS_ONLY" } }],
    StreamSpecification: { StreamEnabled: true, StreamViewType: "KEYS_ONLY" },
    BillingMode: "PAY_PER_REQUEST",
  });
  while ((await dynamodb("DescribeTable")).Table.TableStatus !== "ACTIVE");
}

async function opensTheConsole() {
  hasKeys = (await (await fetch(`${url}/about.json`)).json()).keys;
  await createTable();
  await put(product("tea", 3, 10), product("rice", 4, 10), product("salt", 5, 10), GONE);
  await page.goto(`${url}/#/tables/shop`);
  if (hasKeys) await signIn("operator");
}

async function turnsOnRecovery() {
  await see("No histories");
  await click("Delete table");
  await see("Point-in-time recovery is off, so this can't be undone");
  await click("Cancel");
  await follow("Changes");
  await click("Turn on point-in-time recovery");
  await click("Turn on");
  await see("Turned on point-in-time recovery");
  await follow("Details");
  await row(/^shop on 2\d+-/).waitFor();
  await press("Change point-in-time recovery");
  await fill("Days to keep, from 1 to 35", "7");
  await click("Save");
  await see(/^7 days Change/);
}

async function readsTrueWarnings() {
  const warns = async (opener, text) => {
    await press(opener);
    await page.locator("dialog").getByText(text).waitFor();
    assert.doesNotMatch(await page.locator("dialog").innerText(), /can't be undone/);
    await click("Cancel");
  };
  await warns("Delete table", "For 7 days, you can restore the table");
  await warns("Change the time to live", "once the time to live is off again");
  await follow("Items");
  await page.getByLabel("Select row 1").check();
  await warns("Delete", "For 7 days, you can bring deleted items back");
  await follow("tea");
  await page.getByLabel("Value of price").waitFor();
  await warns("Delete", "For 7 days, you can bring deleted items back");
  await intercept("DescribeContinuousBackups", (route) => route.abort());
  await warns("Delete", "It is not known whether the table has a history");
  const locked = { PointInTimeRecoveryDescription: { RecoveryPeriodInDays: 7, RestorableTimes: [], LockedMessage: MARKUP } };
  await page.route("**/DescribeContinuousBackups", (route) => route.fulfill({ json: { ContinuousBackupsDescription: locked } }));
  await warns("Delete", `may not bring the items back, because it is locked: ${MARKUP}`);
  await follow("Backups");
  await row(`shop locked ${MARKUP}`).getByRole("button", { disabled: true }).waitFor();
  await page.unroute("**/DescribeContinuousBackups");
}

async function showChanges(from, summary) {
  await open("#/tables/shop/changes");
  await fill("From (UTC)", from);
  const ended = page.waitForResponse("**/EndChanges");
  await click("Show changes");
  await see(summary);
  assert.ok((await ended).ok());
}

let beforeTheMistake;

async function undoesAnAttributeAndKeepsTheSales() {
  const tea = (price, stock, note) => ({ ...product("tea", price, stock), info: { M: { [ODD_NAME]: { S: note } } } });
  await put(tea(DIGITS, 10, "good"));
  beforeTheMistake = await moment();
  await put(tea(0, 9, MARKUP), product("rice", 0, 9), product("salt", 0, 10), product(MARKUP, 0, 1));
  await dynamodb("DeleteItem", { Key: key("gone") });
  await showChanges(beforeTheMistake, "5 changed items: 3 updated, 1 inserted, 1 deleted");
  const path = 'info."it\'s ""a.b"""';
  assert.deepEqual(await page.getByRole("list", { name: "Changed attributes" }).locator("li").allTextContents(), ["price 3", "stock 2", `${path} 1`]);
  await row(`price ${DIGITS} → 0`).getByText(MARKUP).waitFor();

  await put(tea(0, 8, MARKUP), product("rice", 7, 8));
  await page.getByLabel("price 3").check();
  await page.getByLabel(`${path} 1`).check();
  const commands = await page.locator(".command pre").textContent();
  assert.match(commands, /^minidynamo changes shop --from '[\d :.-]+ UTC' --until '[\d :.-]+ UTC' --file bad.jsonl\n/);
  assert.equal(commands.split("\n")[1], `minidynamo undo shop bad.jsonl --attribute price --attribute 'info."it'\\''s ""a.b"""'`);
  await page.getByLabel("Select all rows").check();
  await page.getByLabel("Select salt").uncheck();
  await click("Undo 2 attributes in 2 items");
  await page.locator("dialog").getByText('{id: "rice"} Now price is 7.').waitFor();
  assert.deepEqual(await stored("tea"), tea(0, 8, MARKUP));
  await click("Undo");
  await see("Undid 1 of 2 items. Conflicts: 1.");
  assert.deepEqual(await Promise.all(["tea", "rice", "salt"].map(stored)), [tea(DIGITS, 8, "good"), product("rice", 7, 8), product("salt", 0, 10)]);
  assert.ok(await page.getByLabel("Select tea").isDisabled());
  await page.getByLabel("price 3").uncheck();
  await page.getByLabel(`${path} 1`).uncheck();
}

async function undoesWholeItemsOnlyOnce() {
  await page.getByLabel("Select all rows").check();
  await page.getByLabel("Select gone").uncheck();
  await see("These rows have several kinds of change");
  assert.deepEqual(await offers(/^Undo/), []);
  assert.doesNotMatch(await page.locator(".command pre").textContent(), /undo/);
  await page.getByLabel("Whole items", { exact: true }).check();
  assert.match(await page.locator(".command pre").textContent(), /\nminidynamo undo shop bad.jsonl --whole-items$/);
  await click("Undo 3 whole items");
  await see("Delete 1 inserted item.");
  await click("Undo");
  await see("Undid 2 of 3 items. Conflicts: 1.");
  assert.deepEqual([await stored(MARKUP), await stored("salt")], [undefined, product("salt", 5, 10)]);

  await page.getByLabel("Select rice").uncheck();
  await page.getByLabel("Select gone").check();
  await page.getByLabel("Whole items", { exact: true }).uncheck();
  await intercept("DescribeTimeToLive", (route) => route.abort());
  await click("Undo 1 whole item");
  await see("Expired items, which stay deleted: 1");
  assert.ok(await page.locator("dialog").getByRole("button", { name: "Undo" }).isDisabled());
  await click("Cancel");
  await click("Undo 1 whole item");
  await see("Bring back 1 deleted item.");
  await intercept("ReplaceItem", async (route) => {
    await route.fetch();
    assert.deepEqual(await stored("gone"), GONE);
    await dynamodb("DeleteItem", { Key: key("gone") });
    await route.fulfill(UNKNOWN);
  });
  await click("Undo");
  await see("Undid 0 of 1 item. Outcome not known: 1.");
  await row(/gone deleted not known .* The item may be back/).waitFor();
  await page.getByLabel("Select all rows").check();
  await see("1 selected");
  assert.equal(await stored("gone"), undefined);
}

async function endsTheJobOnLeaving() {
  await page.route("**/GetChanges", (route) => route.fulfill({ json: { Status: "READING_ITEMS", ReadItemCount: 1, ItemCount: 4 } }));
  await click("Show changes");
  await see("Compared 1 of 4 items");
  const [ended] = await Promise.all([page.waitForResponse("**/EndChanges"), follow("Items")]);
  assert.ok(ended.ok());
  await page.unroute("**/GetChanges");
}

async function restoresATime() {
  await follow("Details");
  await press("Restore a time of shop");
  await fill("Time to restore (UTC)", "2020-01-01T00:00");
  await see(/Your time: .* 5:30:00/);
  await click("Restore");
  await see("The history lacks this time");
  await fill("Time to restore (UTC)", beforeTheMistake);
  await click("Restore");
  await page.getByRole("heading", { name: "shop-restored" }).waitFor();
  await page.locator(".facts").getByText("active").waitFor();
  assert.deepEqual((await scan("shop-restored")).map((it) => it.price.N), ["6", "4", "5", DIGITS]);
}

async function disablesAndEnablesATrigger() {
  const EventSourceArn = (await dynamodb("DescribeTable")).Table.LatestStreamArn;
  const { UUID } = await dynamodb("CreateEventSourceMapping", { EventSourceArn, FunctionName: "mail", StartingPosition: "LATEST", Enabled: false });
  await open("#/tables/shop/stream");
  for (const verb of ["Enable", "Disable"]) {
    await click(`${verb} the trigger for mail`);
    await click(verb);
    await see(`${verb}d the trigger`);
    assert.equal((await dynamodb("GetEventSourceMapping", { UUID })).State, `${verb}d`);
  }
}

async function duplicatesAnItem() {
  const tea = await stored("tea");
  await follow("Items");
  await follow("tea");
  await click("Duplicate");
  await see("This is a duplicate");
  await fill("Value of id", "rice");
  await click("Save");
  await see("An item with this key exists already");
  await fill("Value of id", "mate");
  await click("Save");
  await see("Saved the item");
  assert.deepEqual(await Promise.all(["tea", "mate", "rice"].map(stored)), [tea, { ...tea, ...key("mate") }, product("rice", 7, 8)]);
}

async function download(format) {
  await click("Download");
  await page.getByRole("combobox", { name: "Format" }).selectOption(format);
  const [file] = await Promise.all([page.waitForEvent("download"), click("Download")]);
  return buffer(await file.createReadStream());
}

async function empty(result) {
  await fill("Type shop to confirm", "shop");
  await click("Empty table");
  await see(result);
}

async function emptiesATableAndImportsItsDownload() {
  const [items, { Table: before }] = [await scan(), await dynamodb("DescribeTable")];
  const files = { "shop.json": await download("json"), "shop.csv": await download("csv") };
  await click("Empty table");
  await intercept("CreateBackup", (route) => route.fulfill({ json: { BackupDetails: { BackupStatus: "FAILED", FailureMessage: "the store is full" } } }));
  await empty("the store is full. Nothing was deleted.");
  await intercept("BatchWriteItem", (route) => put(product("late", 1, 1)).then(() => route.continue()));
  await empty("Deleted 4 items, but the table is not empty");
  await empty("Deleted 1 item. The table is empty.");
  await see("No items yet");
  const [{ Table: after }, { BackupSummaries }] = [await dynamodb("DescribeTable"), await dynamodb("ListBackups")];
  assert.deepEqual([after.TableId, after.LatestStreamArn, after.GlobalSecondaryIndexes.length], [before.TableId, before.LatestStreamArn, 1]);
  const backups = await Promise.all(BackupSummaries.map((it) => dynamodb("DescribeBackup", it)));
  assert.deepEqual(backups.map((it) => it.SourceItemCount).sort(), [1, 4]);

  for (const [name, content] of Object.entries(files)) {
    await put(product("tea", 1, 1));
    await click("Import file");
    await choose(name, content);
    await see("The file has 4 items");
    await click("Import");
    await see(/already has another item with the key .*tea/);
    assert.deepEqual((await scan()).find((it) => it.id.S === "tea"), product("tea", 1, 1));
    await page.getByLabel("If the table has another item").selectOption("overwrite");
    await click("Import");
    await page.locator("dialog").waitFor({ state: "detached" });
    assert.deepEqual(await scan(), items);
  }
}

async function importsManyItemsAndStops() {
  // Keys make no difference to this long step.
  if (hasKeys) return;
  const from = await moment();
  const lines = Array.from({ length: 1001 }, (_, n) => `{"id": "n${n}", "sum": 0.${DIGITS}}\n`).join("");
  await click("Import file");
  await choose("odd.csv", "id,price\na,1\nb,n/a");
  await see("Choose the type of price");
  assert.ok(await page.getByRole("button", { name: "Import", exact: true }).isDisabled());
  await choose("twice.json", '{"Items": [{"id": "a", "n": 1}, {"n": 1.0, "id": "a"}, {"id": "a", "n": 2}], "NextToken": "x"}');
  await see("Repeated keys lose 1 item in all");
  await see("the scan may have more items");
  assert.ok(await page.getByRole("button", { name: "Import", exact: true }).isDisabled());
  await page.getByLabel("Accept this loss").check();
  assert.ok(await page.getByRole("button", { name: "Import", exact: true }).isEnabled());
  await choose("good.jsonl", lines);
  await see("The file has 1,001 items");
  const leaveUnprocessed = (route) => route.fulfill({ json: { Results: route.request().postDataJSON().Entries.map((_, at) => ({ Outcome: at % 2 ? "UNKNOWN" : "UNPROCESSED" })) } });
  await page.route("**/BatchReplaceItem", leaveUnprocessed);
  await click("Import");
  await click("Stop");
  await see("Stopped. Imported at least 0 of 1,001 items");
  await page.unroute("**/BatchReplaceItem");
  await intercept("BatchReplaceItem", leaveUnprocessed, 2);
  await put(product("n7", 1, 1));
  await page.getByLabel("If the table has another item").selectOption("keep");
  await click("Import");
  await see("Imported 1,000 items, and skipped 1 item");
  assert.equal((await scan()).filter((it) => it.sum?.N === `0.${DIGITS}`).length, 1000);

  await showChanges(from, "The first 1,000 changed items");
  await see("The period has more changes than a page can hold");
  await follow("Items");
  await see("1 to 25");
  await intercept("DescribeTable", async (route) => route.fulfill({ json: { Table: { ...(await dynamodb("DescribeTable")).Table, ItemCount: 1e6 } } }));
  await click("Empty table");
  await see(`minidynamo bulk 'DELETE FROM "shop"'`);
  await click("Close");
  await click("Empty table");
  await page.getByLabel("Create a backup first").uncheck();
  await intercept("BatchWriteItem", (route) => route.abort());
  await empty(/does not answer.* Deleted at least \d+ items. The table may still have others/);
  await empty("The table is empty.");
  assert.deepEqual(await scan(), []);
}

async function restoresADeletedTable() {
  await put(product("last", 1, 1));
  const items = await scan();
  await follow("Details");
  await click("Delete table");
  await fill("Type shop to confirm", "shop");
  await click("Delete table");
  await see("Deleted the table shop");
  while ((await dynamodb("ListTables")).TableNames.includes("shop") || (await dynamodb("ListBackups", { BackupType: "SYSTEM" })).BackupSummaries.length === 0) await sleep(50);
  await follow("Backups");
  await row(/^shop table deleted 2\d+-/).getByRole("button").click();
  await click("Restore");
  await page.locator(".facts").getByText("active").waitFor();
  assert.deepEqual(await scan(), items);
  const warned = { Table: { ...(await dynamodb("DescribeTable")).Table, RestoreSummary: { WarningMessage: MARKUP } } };
  await page.route("**/DescribeTable", (route) => route.fulfill({ json: warned }));
  await see(`The restore has a warning: ${MARKUP}`);
  await page.unroute("**/DescribeTable");
  // Under its own name, the table has a history again.
  await row(/^shop on 2\d+-/).waitFor();
  await press("Turn off point-in-time recovery");
  await click("Turn off");
  await row(/^shop turned off 2\d+-/).waitFor();
  await row(/^shop an earlier table table deleted/).waitFor();
}

async function offersOnlyWhatTheKeyMayDo() {
  if (!hasKeys) return;
  const tasks = /^(Restore|Change|Turn|Create backup|Empty|Import|Duplicate|Enable)/;
  for (const [id, onItems] of [["reader", []], ["writer", ["Empty table", "Import file"]]]) {
    await signOut();
    await signIn(id);
    await follow("shop");
    await row(/^shop turned off/).waitFor();
    await page.locator(".facts", { hasText: "recoveryoff" }).waitFor();
    assert.deepEqual([await offers(tasks), await page.getByRole("link", { name: "Changes" }).count()], [[], 0]);
    await open("#/tables/shop/changes");
    await see("That needs the permission operator");
    await follow("Items");
    await see("last");
    assert.deepEqual(await offers(tasks), onItems);
  }
  await click("Import file");
  await choose("one.json", '[{"id": "one"}]');
  await see("The file has 1 item");
  await click("Import");
  await see("Imported 1 item");
  await click("Empty table");
  await see("that needs a key with admin");
  await empty("Deleted 6 items");
}

async function offersNothingThatNeedsAMissingStore() {
  await page.route("**/about.json", (route) => route.fulfill({ json: { keys: hasKeys, backup_store: false } }));
  await open("#/tables/shop");
  await page.reload();
  if (hasKeys) await signIn("operator");
  await see("off, no backup store");
  assert.deepEqual(await offers(/recovery|Create backup/), []);
  await follow("Changes");
  await see("This router has no backup store");
}

run(
  [
    opensTheConsole,
    turnsOnRecovery,
    readsTrueWarnings,
    undoesAnAttributeAndKeepsTheSales,
    undoesWholeItemsOnlyOnce,
    endsTheJobOnLeaving,
    restoresATime,
    disablesAndEnablesATrigger,
    duplicatesAnItem,
    emptiesATableAndImportsItsDownload,
    importsManyItemsAndStops,
    restoresADeletedTable,
    offersOnlyWhatTheKeyMayDo,
    offersNothingThatNeedsAMissingStore,
  ],
  (opened) => (page = opened),
);
