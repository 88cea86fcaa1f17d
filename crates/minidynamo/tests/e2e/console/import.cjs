// Imports files in Chromium, and compares the results with those of `minidynamo import`.
const assert = require("node:assert/strict");
const { writeFileSync } = require("node:fs");
const { join } = require("node:path");
const { buffer } = require("node:stream/consumers");
const { gzipSync } = require("node:zlib");
const { url, folder, minidynamo, dynamodb } = require("./commands.cjs");
const { DIGITS, MARKUP, click, see, open, run } = require("./user.cjs");

let page;

const scan = async () => (await dynamodb("Scan", { TableName: "goods", ConsistentRead: true })).Items.sort((a, b) => a.id.S.localeCompare(b.id.S));
const pick = (label, value) => page.getByLabel(label, { exact: true }).selectOption(value);
const mayImport = () => page.getByRole("button", { name: "Import", exact: true }).isEnabled();

/** Returns the table's items, and deletes them. */
async function takeItems() {
  const items = await scan();
  await Promise.all(items.map(({ id }) => dynamodb("DeleteItem", { TableName: "goods", Key: { id } })));
  return items;
}

async function choose(name, content) {
  writeFileSync(join(folder, name), content);
  if (!(await page.locator("dialog").isVisible())) await click("Import file");
  await page.getByLabel("File", { exact: true }).setInputFiles(join(folder, name));
}

async function submit() {
  await click("Import");
  await page.locator("dialog").waitFor({ state: "detached" });
  return takeItems();
}

function importByCommand(name, ...flags) {
  return minidynamo("import", "goods", name, ...(name.includes(".csv") ? ["--format=csv"] : []), ...flags);
}

/** Imports the chosen file in both ways, and returns its items. */
async function importInBothWays(name, ...flags) {
  const items = await submit();
  const { status, stderr } = importByCommand(name, ...flags);
  assert.equal(status, 0, stderr);
  assert.deepEqual(await takeItems(), items, name);
  return items;
}

async function opensTheTable() {
  const AttributeDefinitions = ["id", "shelf"].map((AttributeName) => ({ AttributeName, AttributeType: "S" }));
  const [KeySchema, byShelf] = AttributeDefinitions.map(({ AttributeName }) => [{ AttributeName, KeyType: "HASH" }]);
  const GlobalSecondaryIndexes = [{ IndexName: "by-shelf", KeySchema: byShelf, Projection: { ProjectionType: "ALL" } }];
  await dynamodb("CreateTable", { TableName: "goods", AttributeDefinitions, KeySchema, GlobalSecondaryIndexes, BillingMode: "PAY_PER_REQUEST" });
  assert.equal(minidynamo("import", "goods", "/dev/null").status, 0, "it waits for the table");
  await page.goto(url);
  await open("#/tables/goods/items");
}

async function aFileGivesTheSameItemsInBothWays() {
  const zoe = { id: { S: "1" }, name: { S: "Zoë Müller" }, zip: { S: "01067" }, price: { N: "12.5" } };
  const tagged = { id: { S: "1" }, roles: { SS: ["admin"] }, photo: { B: "aGk=" }, sum: { N: DIGITS } };
  for (const [name, content, expected] of [
    ["excel.csv", "sep=;\r\nid;name;zip;price\r\n1;Zoë Müller;01067;12,50\r\n", zoe],
    ["packed.csv.gz", gzipSync(Buffer.from("\uFEFFid,name,zip,price\n1,Zoë Müller,01067,12.50", "utf16le")), zoe],
    ["tags.jsonl", `{"id": "1", "roles": {"$SS": ["admin"]}, "photo": {"$B": "aGk="}, "sum": ${DIGITS}}`, tagged],
  ]) {
    await choose(name, content);
    await see("The file has 1 item");
    assert.deepEqual(await importInBothWays(name), [expected]);
  }
}

async function aFileGivesTheSameErrorInBothWays() {
  for (const [name, content, expected] of [
    ["book.xlsx", Buffer.from(`PK\x03\x04${"x".repeat(26)}xl/workbook.xml`), "save it as CSV"],
    ["heading.csv", `id,,n\n1,${MARKUP},2`, `line 2: \`${MARKUP}\` is in column 2, which has no heading`],
    ["index.jsonl", '{"id": "1"}\n{"id": "2", "shelf": 5}', "line 2: for an index, the key attribute `shelf` has the type N, not S"],
    ["cut.json", '[{"id": "1"}, {"id"', "line 1:"],
  ]) {
    await choose(name, content);
    const alert = page.getByRole("alert").filter({ hasText: expected });
    const shown = (await alert.locator("p").first().innerText()).replace(/\.$/, "");
    const { status, stderr } = importByCommand(name);
    assert.ok(status === 2 && stderr.includes(shown), `${shown} is not in ${stderr}`);
    assert.deepEqual([await mayImport(), await scan()], [false, []]);
  }
}

async function asksWhatTheFileLeavesOpen() {
  await choose("euros.csv", Buffer.from("id;price;zip;town\n1;1.299;01067;Köln\n2;15;10115;Ulm", "latin1"));
  await see("Choose the file's encoding.");
  await pick("Encoding", "windows-1252");
  await see("`1.299` in column `price` may have a fraction or thousands.");
  assert.equal(await mayImport(), false);
  await pick("Decimal mark", "comma");
  await see('zip: "01067"');
  await pick("Type of zip", "N");
  await see("zip: 1067");
  const [first] = await importInBothWays("euros.csv", "--encoding=windows-1252", "--decimal=comma", "--types=zip:N");
  assert.deepEqual(first, { id: { S: "1" }, price: { N: "1299" }, zip: { N: "1067" }, town: { S: "Köln" } });
}

async function neverImportsTheOldContentOfAFile() {
  await choose("fix.csv", "id,name\n1,wrong");
  await see('name: "wrong"');
  writeFileSync(join(folder, "fix.csv"), "id,name\n1,corrected");
  await click("Import");
  await see("The file has changed");
  assert.deepEqual(await scan(), []);
  await page.getByLabel("File", { exact: true }).setInputFiles(join(folder, "fix.csv"));
  await see('name: "corrected"');
  assert.deepEqual(await submit(), [{ id: { S: "1" }, name: { S: "corrected" } }]);
}

async function downloadsComeBackUnchanged() {
  const values = {
    zip: { S: "10115" },
    word: { S: "true" },
    json: { S: "[1]" },
    formula: { S: "=1;-2" },
    blank: { S: "" },
    " odd (N) ": { S: " a " },
    price: { N: "1.299" },
    ok: { BOOL: false },
    nothing: { NULL: true },
    photo: { B: "+w==" },
    tags: { SS: ["a"] },
    sizes: { NS: [DIGITS] },
    parts: { BS: ["aGk="] },
    list: { L: [{ M: { N: { S: "1" } } }, { SS: ["b"] }] },
    PutRequest: { M: { $B: { N: "1" } } },
  };
  const items = [{ id: { S: "1" }, ...values }, { id: { S: "2" }, word: { NULL: true }, zip: { S: "null" } }];
  for (const format of ["json", "csv"]) {
    await Promise.all(items.map((Item) => dynamodb("PutItem", { TableName: "goods", Item })));
    await page.reload();
    await see("10115");
    await click("Download");
    await page.getByRole("combobox", { name: "Format" }).selectOption(format);
    const [file] = await Promise.all([page.waitForEvent("download"), click("Download")]);
    const content = await buffer(await file.createReadStream());
    await page.locator("dialog").waitFor({ state: "detached" });
    await takeItems();
    await choose(`goods.${format}`, content);
    await see("The file has 2 items");
    assert.deepEqual(await importInBothWays(`goods.${format}`), items);
  }
}

async function keepsAnItemThatAnIndexHasLeftOut() {
  const AttributeDefinitions = [{ AttributeName: "year", AttributeType: "N" }];
  const Create = { IndexName: "by-year", KeySchema: [{ AttributeName: "year", KeyType: "HASH" }], Projection: { ProjectionType: "KEYS_ONLY" } };
  const old = { id: { S: "1" }, year: { S: "old" } };
  await dynamodb("PutItem", { TableName: "goods", Item: old });
  await dynamodb("UpdateTable", { TableName: "goods", AttributeDefinitions, GlobalSecondaryIndexUpdates: [{ Create }] });
  await choose("left-out.jsonl", '{"id": "1", "year": "old"}\n{"id": "2"}');
  await see("choose to keep the table's item");
  assert.match(importByCommand("left-out.jsonl").stderr, /add --keep-existing if the table has this item/);
  assert.equal(importByCommand("left-out.jsonl", "--keep-existing").status, 0);
  await page.getByLabel("If the table has another item").selectOption("keep");
  assert.deepEqual(await submit(), [old, { id: { S: "2" } }]);
}

async function refusesTemplatesAndLargeFiles() {
  for (const [name, content, expected] of [
    ["serverless.yml", "service: shop\nprovider: {name: aws}\nresources: ${file(goods.json)}", "this is a template, which may read other files"],
    ["large.json", " ".repeat(25_000_000), "arge.json: the file has more than 20 MB"],
    ["packed.json.gz", gzipSync(" ".repeat(20_000_001)), "acked.json.gz: the file has more than 20 MB"],
  ]) {
    await choose(name, content);
    await see(expected);
  }
  await see("minidynamo import goods packed.json.gz");
}

run(
  [
    opensTheTable,
    aFileGivesTheSameItemsInBothWays,
    aFileGivesTheSameErrorInBothWays,
    asksWhatTheFileLeavesOpen,
    neverImportsTheOldContentOfAFile,
    downloadsComeBackUnchanged,
    keepsAnItemThatAnIndexHasLeftOut,
    refusesTemplatesAndLargeFiles,
  ],
  (opened) => (page = opened),
);
