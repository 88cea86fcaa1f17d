// Fills in the console's forms as a hasty user does. The argument is the URL of a console with access keys.
const assert = require("node:assert/strict");
const { setTimeout: sleep } = require("node:timers/promises");
const { MARKUP, secretOf, click, press, follow, fill, see, open, signIn, signOut, run } = require("./user.cjs");

const [url] = process.argv.slice(2);
const ITEMS = 110;
const LONG_KEY = `customer#${"0123456789".repeat(30)}`;

let page;

/** Calls the router as another client would meanwhile. */
async function dynamodb(operation, request) {
  const headers = { "x-minidynamo-console": "1", authorization: `Basic ${btoa(`operator:${secretOf("operator")}`)}` };
  const response = await fetch(`${url}/api/dynamodb/${operation}`, { method: "POST", headers, body: JSON.stringify({ TableName: "shop", ...request }) });
  assert.ok(response.ok, await response.clone().text());
  return response.json();
}

async function until(condition) {
  const deadline = Date.now() + 60_000;
  while (!(await condition())) {
    assert.ok(Date.now() < deadline, `Still false: ${condition}`);
    await sleep(50);
  }
}

const key = (id) => ({ id: { S: id } });
const stored = async (id) => (await dynamodb("GetItem", { Key: key(id), ConsistentRead: true })).Item;
const describe = async (TableName = "shop") => (await dynamodb("DescribeTable", { TableName })).Table;
const countItems = async (TableName = "shop") => (await dynamodb("Scan", { TableName, Select: "COUNT", ConsistentRead: true })).Count;
const backupNames = async () => (await dynamodb("ListBackups")).BackupSummaries.map((it) => it.BackupName);
const isActive = (table) => [table.TableStatus, ...[...(table.GlobalSecondaryIndexes ?? []), ...(table.VectorIndexes ?? [])].map((it) => it.IndexStatus)].every((it) => it === "ACTIVE");
const untilActive = (name) => until(async () => isActive(await describe(name)));
const row = (name) => page.getByRole("row", { name });
const labelled = (label) => page.getByLabel(label, { exact: true });
const dialog = () => page.locator("dialog");
const itemAddress = (table, id, view = "item") => `#/tables/${table}/${view}?key=${encodeURIComponent(JSON.stringify(key(id)))}`;

/** Nothing may stick out of a phone's screen, except within a part that scrolls. */
async function fitsAPhone() {
  const size = page.viewportSize();
  await page.setViewportSize({ width: 390, height: 800 });
  assert.ok(await page.locator("html, dialog").evaluateAll((all) => all.every((it) => it.scrollWidth <= it.clientWidth)));
  await page.setViewportSize(size);
}

async function createsATableWithoutStrayBlanks() {
  await page.goto(`${url}/#/tables`);
  await signIn("operator");
  await click("Create table");
  await fill("Partition key", " id ");
  await fill("Sort key", " ");
  await fill("Name", "shop ");
  await page.keyboard.press("Enter");
  await see("Created the table shop.");
  assert.deepEqual((await describe()).KeySchema, [{ AttributeName: "id", KeyType: "HASH" }]);
  await untilActive();
  const item = (n) => ({ ...key(`p${n}`), price: { N: `${n}` }, size: n % 2 ? { N: "1" } : { S: "XL" }, box: { M: { kg: { N: `${n}` } } }, taste: { L: [{ N: `${n}` }, { N: "1" }] } });
  const puts = Array.from({ length: ITEMS }, (_, n) => ({ PutRequest: { Item: item(n) } }));
  while (puts.length > 0) puts.push(...((await dynamodb("BatchWriteItem", { RequestItems: { shop: puts.splice(0, 25) } })).UnprocessedItems?.shop ?? []));
}

async function addsAnIndexWithTheItemsType() {
  await press("Add index");
  await fill("Name", "by-price");
  for (const [name, remark] of [["size", /The sample has (Number|String) in 55 items/], [MARKUP, "No sampled item has this attribute"]]) {
    await fill("Partition key", name);
    await see(remark);
    await click("Add");
    await see(`Choose the type that your application writes to ${name}.`);
  }
  await fitsAPhone();
  await click("Cancel");
  await dialog().waitFor({ state: "detached" });

  // The user is faster than the sample.
  const { promise: submitted, resolve } = Promise.withResolvers();
  await page.route("**/dynamodb/Scan", (route) => submitted.then(() => route.continue()), { times: 1 });
  await press("Add index");
  await fill("Name", "by-price");
  await fill("Partition key", "price ");
  await page.keyboard.press("Enter");
  resolve();
  await see("Added the index by-price");
  await untilActive();
  assert.deepEqual((await describe()).AttributeDefinitions.find((it) => it.AttributeName === "price"), { AttributeName: "price", AttributeType: "N" });
}

async function addsAVectorIndexWithTheItemsDimensions() {
  await press("Add vector index");
  await fill("Name", "by-taste");
  await fill("Attribute with the vector", "taste ");
  await see(`This fits the ${ITEMS} sampled items`);
  await click("Add filter");
  await fill("Filter attribute", " price");
  await fitsAPhone();
  await click("Add");
  await see("Added the index by-taste");
  await untilActive();
  const [{ VectorAttribute, Dimensions, SearchSchema }] = (await describe()).VectorIndexes;
  assert.deepEqual([VectorAttribute.AttributeName, Dimensions, SearchSchema[0].AttributeName], ["taste", 2, "price"]);
}

async function turnsOnAnExpiryWithoutAStrayBlank() {
  await press("Change the time to live");
  await page.getByLabel("Attribute with the expiry").fill("price");
  await see(`With a time that has passed: ${ITEMS - 1}.`);
  await page.getByLabel("Attribute with the expiry").fill("expires ");
  await click("Turn on");
  await see("Turned on the time to live");
  assert.equal((await dynamodb("DescribeTimeToLive")).TimeToLiveDescription.AttributeName, "expires");
}

async function getsAsManySimilarItemsAsOffered() {
  await open(itemAddress("shop", "p1", "similar"));
  const most = page.getByRole("option", { name: "The nearest" }).last();
  const size = await most.getAttribute("value");
  await page.getByRole("combobox", { name: "Results" }).selectOption(size);
  await click("Search");
  await see(`${size} items, the nearest first`);
}

async function filtersByTheItemsType() {
  await follow("Items");
  await click("Add filter");
  for (const [name, value] of [["price ", "7"], ["box.kg", "8"], ["id", "p9 "]]) {
    await fill("Attribute to filter", name);
    await fill("Value for the filter", value);
    await click("Search");
    await page.getByRole("link", { name: `p${value.match(/\d/)}`, exact: true }).waitFor();
    await see(`1 item of ${ITEMS}`);
  }
}

async function savesAKeyWithEnter() {
  await click("Create item");
  for (const [name, value] of [["expires ", "4118000000"], [" note", "two\nlines "]]) {
    await click("Add attribute");
    await labelled("Name of the new attribute").last().fill(name);
    await labelled("Value of the new attribute").last().fill(value);
  }
  await fill("Value of id", " abc");
  await page.keyboard.press("Enter");
  await see("Saved the item");
  assert.deepEqual(await stored("abc"), { ...key("abc"), expires: { N: "4118000000" }, note: { S: "two\nlines " } });
  await open("#/tables/shop/items");
  await see("1 to 25");
  await fill("Value for id", "abc ");
  await click("Search");
  await see(/^1 item$/);
}

async function editsItemsThatReallyHaveBlanks() {
  const shownKeys = { "abc\n": '"abc\\n"', [`${LONG_KEY} `]: `"${LONG_KEY} "` };
  for (const [id, shown] of Object.entries(shownKeys)) {
    const item = (note) => ({ ...key(id), "note ": { S: note }, "a\r\nb": { S: " c " } });
    await dynamodb("PutItem", { Item: item("old") });
    await fill("Value for id", shown);
    await click("Search");
    await page.getByRole("link", { name: shown.slice(1, 40) }).click();
    assert.equal(await labelled("Value of id").inputValue(), shown);
    await fill('Value of "note "', "new");
    await fitsAPhone();
    await click("Save");
    await page.getByRole("cell", { name: "new" }).waitFor();
    assert.equal(await labelled("Value for id").inputValue(), shown);
    assert.deepEqual(await stored(id), item("new"));
  }

  const texts = ["", " ", "a b", '"a"', '"a "', '"\\"a \\""', '"', "a\u00a0b", "\u200ba", "a\u{e0041}", "👩‍💻", "a\\n"];
  const [shown, read] = await page.evaluate(async (texts) => {
    const { visible, fromVisible } = await import("/exact.js");
    return [texts.map(visible), texts.map(visible).map(fromVisible)];
  }, texts);
  assert.deepEqual(read, texts);
  assert.deepEqual(texts.filter((text, at) => text === shown[at]), ["", "a b", '"a"', '"', "👩‍💻", "a\\n"]);
}

async function deletesIndexes() {
  await follow("Details");
  for (const name of ["by-price", "by-taste"]) {
    await press(`Delete the index ${name}`);
    await fill(`Type ${name} to confirm`, "shop");
    await click("Delete index");
    await see("Nothing was deleted");
    await fitsAPhone();
    await fill(`Type ${name} to confirm`, `${name} `);
    await page.keyboard.press("Enter");
    await see(`Deleted the index ${name}`);
    await untilActive();
  }
  await see("No indexes");
}

async function learnsOfTheProtectionFirst() {
  await dynamodb("UpdateTable", { DeletionProtectionEnabled: true });
  await press("Delete table");
  await see("The table shop is protected");
  assert.equal(await dialog().getByRole("textbox").count(), 0);
  await dialog().getByRole("button", { name: "Change deletion protection" }).click();
  await click("Turn off");
  await see("Turned off deletion protection");
  await press("Delete table");
  await labelled("Type shop to confirm").waitFor();
  await click("Cancel");
}

async function empty() {
  await fill("Type shop to confirm", "shop");
  await click("Empty table");
}

/** Lets one batch of deletions pass, and gives the others to `handler`. */
function afterOneBatch(handler) {
  let batches = 0;
  return page.route("**/BatchWriteItem", (route) => (++batches === 1 ? route.continue() : handler(route)));
}

async function findsTheFullBackupAfterInterruptions() {
  const all = await countItems();
  await follow("Items");
  await click("Empty table");
  const [full] = (await dialog().getByText("will have the items").innerText()).match(/before-emptying[\d-]+/);
  assert.doesNotMatch(await dialog().innerText(), /undone/);
  await afterOneBatch((route) => route.abort());
  await empty();
  await see(`The table may still have others. The backup ${full} has the items.`);
  await page.unroute("**/BatchWriteItem");

  const { promise: stopped, resolve } = Promise.withResolvers();
  await afterOneBatch((route) => stopped.then(() => route.fulfill({ json: { UnprocessedItems: route.request().postDataJSON().RequestItems } })));
  await empty();
  await see(/Deleted [1-9]\d* of about/);
  await click("Stop");
  resolve();
  await see(new RegExp(`Stopped.* The backup ${full} has all items`));
  await page.unroute("**/BatchWriteItem");

  // The page stores nothing, so it then knows no more than another browser.
  await dynamodb("PutItem", { Item: key("late") });
  assert.equal(await page.evaluate(() => localStorage.length + sessionStorage.length), 0);
  await page.reload();
  await signIn("operator");
  await click("Empty table");
  await see(`The backup ${full} has all ${all} items`);
  await fitsAPhone();
  await empty();
  await see(`The table is empty. The backup ${full} has all items`);
  await see("No items yet");
  assert.deepEqual((await dynamodb("ListTagsOfResource", { ResourceArn: (await describe()).TableArn })).Tags, []);

  await click("Empty table");
  await empty();
  await see("Deleted 0 items");
  await see("No items yet");
  assert.deepEqual(await backupNames(), [full, `${full}-rest-1`, `${full}-rest-2`]);
  await follow("Backups");
  await row(`${full}-rest-2`).getByText(`The items from before are in ${full}`).waitFor();
  await fitsAPhone();
  await press(/^Restore before-emptying/);
  await click("Restore");
  await see("Began to restore shop-restored");
  await untilActive("shop-restored");
  assert.equal(await countItems("shop-restored"), all);
}

async function seesOnlyThatATableIsGone() {
  const TableName = "brief";
  const vectors = { IndexName: "near", VectorAttribute: { AttributeName: "v" }, Dimensions: 1, DistanceFunction: "COSINE", Projection: { ProjectionType: "ALL" } };
  const definition = { KeySchema: [{ AttributeName: "id", KeyType: "HASH" }], AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }], BillingMode: "PAY_PER_REQUEST" };
  const views = [
    { hash: "#/tables/brief", ready: "Every shard has a leader", act: async () => {} },
    { hash: "#/tables/brief/items", ready: /^1 item$/, act: () => click("Empty table") },
    { hash: itemAddress(TableName, "a", "similar"), ready: "No item matches", act: () => click("Search") },
    { hash: itemAddress(TableName, "a"), ready: "Duplicate", act: () => fill("Value of v", "[2]").then(() => click("Save")) },
  ];
  // This first view must load by itself once the table exists.
  await open(views[0].hash);
  await see("There is no such table");
  for (const { hash, ready, act } of views) {
    await dynamodb("CreateTable", { TableName, ...definition, VectorIndexes: [vectors] });
    await untilActive(TableName);
    await dynamodb("PutItem", { TableName, Item: { ...key("a"), v: { L: [{ N: "1" }] } } });
    await open(hash);
    await see(ready);
    await dynamodb("DeleteTable", { TableName });
    await until(async () => !(await dynamodb("ListTables")).TableNames.includes(TableName));
    await act();
    await see("There is no such table");
    assert.equal(await page.locator("main").locator("button, table, .facts, .tabs").count(), 0);
  }
  assert.equal(await labelled("Value of v").inputValue(), "[2]");
  await fitsAPhone();
  await follow("see all tables");
  await click("Discard");
}

async function offersAWriterNoDeletionOfAnIndex() {
  const index = { IndexName: "by-id", KeySchema: (await describe()).KeySchema, Projection: { ProjectionType: "ALL" } };
  await dynamodb("UpdateTable", { AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }], GlobalSecondaryIndexUpdates: [{ Create: index }] });
  await signOut();
  await signIn("writer");
  await follow("shop");
  await row(/^by-id/).waitFor();
  assert.equal(await page.getByRole("button", { name: "Delete" }).count(), 0);
}

run(
  [
    createsATableWithoutStrayBlanks,
    addsAnIndexWithTheItemsType,
    addsAVectorIndexWithTheItemsDimensions,
    turnsOnAnExpiryWithoutAStrayBlank,
    getsAsManySimilarItemsAsOffered,
    filtersByTheItemsType,
    savesAKeyWithEnter,
    editsItemsThatReallyHaveBlanks,
    deletesIndexes,
    learnsOfTheProtectionFirst,
    findsTheFullBackupAfterInterruptions,
    seesOnlyThatATableIsGone,
    offersAWriterNoDeletionOfAnIndex,
  ],
  (opened) => (page = opened),
);
