// Uses the console in Chromium. The arguments are its URL and the process id of a data node, which this kills.
// Then follow the URLs of the console and of DynamoDB's port of a `local -inMemory --rough 7`.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { json } = require("node:stream/consumers");
const moduleChecks = require("./modules.cjs");
const { MARKUP, DIGITS, secretOf, click, press, follow, fill, see, open, signIn, signOut, run } = require("./user.cjs");

const [url, victim, localUrl, localEndpoint] = process.argv.slice(2);
const KEY = { id: { S: "ada" }, n: { N: DIGITS } };
const ALL_TYPES = {
  ...KEY,
  [MARKUP]: { S: MARKUP },
  ["__proto__"]: { S: "two\r\nlines" },
  b: { B: "aGk=" },
  bool: { BOOL: true },
  none: { NULL: true },
  l: { L: [{ N: DIGITS }] },
  m: { M: { constructor: { S: "" } } },
  ss: { SS: ["a"] },
  ns: { NS: ["1"] },
  bs: { BS: ["aGk="] },
};

let page;
const openItem = (key) => open(`#/tables/people/item?key=${encodeURIComponent(JSON.stringify(key))}`);

/** Calls the router as another user would meanwhile. */
async function dynamodb(operation, request) {
  const headers = { "x-minidynamo-console": "1", authorization: `Basic ${btoa(`operator:${secretOf("operator")}`)}` };
  const body = JSON.stringify({ TableName: "people", ...request });
  const response = await fetch(`${url}/api/dynamodb/${operation}`, { method: "POST", headers, body });
  assert.ok(response.ok, await response.clone().text());
  return operation === "TagResource" ? undefined : response.json();
}

const stored = async (Key) => (await dynamodb("GetItem", { Key, ConsistentRead: true })).Item;

async function logsIn() {
  const stranger = await fetch(`${url}/api/list-tables`, { method: "POST", headers: { "x-minidynamo-console": "1" } });
  assert.deepEqual([stranger.status, stranger.headers.get("www-authenticate")], [401, null]);
  await page.goto(url);
  await signIn("operator", "a wrong secret");
  await see("its secret is wrong");
  await signIn("operator");
  await see("All is well");
  assert.equal(await page.evaluate(() => document.cookie + localStorage.length + sessionStorage.length), "00");
  assert.equal(await page.getByRole("link", { name: "Calls" }).or(page.locator("#controls:visible")).count(), 0);
}

async function createsATable() {
  await follow("Tables");
  await see("No tables yet");
  await click("Create table");
  await fill("Name", "people");
  await fill("Partition key", "id");
  await fill("Sort key", "n");
  await page.getByLabel("Type of the sort key").selectOption("N");
  await fill("Shards", "6");
  await click("Create");
  await see("6 shards with 3 replicas each. Every shard has a leader.");
  await page.locator(".facts").getByText("active").waitFor();
}

async function editsAnItem() {
  await follow("Items");
  await click("Create item");
  await click("JSON");
  await fill("The item as JSON", `{"id": {"S": "ada"}, "n": {"N": ${DIGITS}}}`);
  await click("Save");
  await see("numbers need quotes");
  await fill("The item as JSON", JSON.stringify(ALL_TYPES));
  await click("Form");
  await click("Save");
  await page.getByRole("cell", { name: MARKUP }).waitFor();
  assert.deepEqual(await stored(KEY), ALL_TYPES);

  await follow("ada");
  await fill("Value of bool", "false");
  await click("Remove ss");
  await dynamodb("UpdateItem", { Key: KEY, AttributeUpdates: { added: { Value: { S: "meanwhile" } } } });
  await click("Save");
  await see("This item has changed since you opened it");
  await click("Reload");
  await click("Discard");
  await page.getByLabel("Value of added").waitFor();
  await fill("Value of bool", "false");
  await click("Remove ss");
  await click("JSON");
  const plain = await page.getByLabel("The item as JSON").inputValue();
  await fill("The item as JSON", plain.replace('"meanwhile"', `{"sum": 0.${DIGITS}}`));
  await follow("Overview");
  await see("Discard your changes?");
  await page.keyboard.press("Escape");
  await page.waitForURL(/item\?key=/);
  await click("Save");
  await page.getByRole("cell", { name: "false" }).waitFor();
  const expected = { ...ALL_TYPES, bool: { BOOL: false }, added: { M: { sum: { N: `0.${DIGITS}` } } } };
  delete expected.ss;
  assert.deepEqual(await stored(KEY), expected);
}

async function opensLargeItems() {
  let deep = { S: "bottom" };
  for (let level = 1; level < 32; level++) deep = { L: [deep] };
  const Key = { id: { S: "large" }, n: { N: "1" } };
  const Item = { ...Key, deep, text: { S: "x".repeat(200_000) }, list: { L: Array(60_000).fill({ N: "1" }) } };
  await dynamodb("PutItem", { Item });
  await openItem(Key);
  await fill("Value of text", "short");
  await click("Save");
  await page.getByRole("cell", { name: "short" }).waitFor();
  assert.deepEqual(await stored(Key), { ...Item, text: { S: "short" } });
  await follow("large");
  await click("Delete");
  await click("Delete item");
  await see("Deleted the item");
  assert.equal(await stored(Key), undefined);
}

async function pagesQueriesAndFilters() {
  const put = (n) => dynamodb("PutItem", { Item: { id: { S: "bob" }, n: { N: `${n}` }, team: { S: n % 10 ? "red" : "blue" } } });
  await Promise.all(Array.from({ length: 30 }, (_, n) => put(n)));
  await fill("Value for id", "bob");
  await click("Search");
  await see("1 to 25, and more follow");
  await click("Next");
  await see("26 to 30 of 30");
  await see("Page 2");
  await click("Download");
  const [file] = await Promise.all([page.waitForEvent("download"), click("Download")]);
  assert.deepEqual((await json(await file.createReadStream())).Items.map((item) => Number(item.n.N)), [...Array(30).keys()]);
  await click("Columns");
  await page.getByRole("checkbox", { name: "team" }).uncheck();
  await click("Show");
  await page.getByLabel("Page size").selectOption("50");
  await see(/^30 items/);
  assert.deepEqual(await page.locator("thead th").allTextContents(), ["id", "n"]);
  await click("Add filter");
  await fill("Attribute to filter", "team");
  await fill("Value for the filter", "blue");
  await click("Search");
  await see("3 items of 30 that were read");

  await follow("Details");
  await press("Add index");
  await fill("Name", "by-team");
  await fill("Partition key", "team");
  await click("Add");
  await page.getByRole("row", { name: "by-team global active" }).waitFor();
  await follow("by-team");
  await fill("Value for team", "blue");
  await click("Search");
  await see(/^3 items/);
}

async function runsAStatement() {
  await follow("PartiQL");
  await fill("Statement", "SELECT * FROM people\nWHERE id = '😀' ADN n = 1");
  await click("Run");
  await see("Line 2, column 16");
  assert.equal(await page.locator("mark").textContent(), "ADN");
  await fill("Statement", "SELECT n FROM people WHERE id = 'ada'");
  await page.keyboard.press("Control+Enter");
  await page.getByRole("rowheader", { name: DIGITS }).waitFor();
  await page.getByRole("button", { name: "ADN" }).click();
  assert.match(await page.getByLabel("Statement", { exact: true }).inputValue(), /ADN/);
}

async function restoresABackup() {
  await follow("Backups");
  await see(/New backups are encrypted with key [0-9a-f]{16}\./);
  await click("Create backup");
  await fill("Name", "first");
  await click("Create");
  await click("Restore first");
  await click("Restore");
  await page.getByRole("heading", { name: "people-restored" }).waitFor();
  await page.locator(".facts").getByText("active").waitFor();
  assert.equal((await dynamodb("Scan", { TableName: "people-restored", Select: "COUNT", ConsistentRead: true })).Count, 31);
  await click("Delete table");
  await fill("Type people-restored to confirm", "people");
  await click("Delete table");
  await see("Nothing was deleted");
  await fill("Type people-restored to confirm", "people-restored");
  await click("Delete table");
  await page.getByRole("row", { name: /^people active 31 .* by-team (just now|1 minute ago)/ }).waitFor();
}

async function findsItemsBeyondTheFirstPage() {
  const special = { 122: { "a.b[0]": { S: "Köln" } }, 124: { a: { M: { b: { L: [{ S: "Köln" }] } } } } };
  const puts = Array.from({ length: 125 }, (_, n) => ({ PutRequest: { Item: { id: { S: "eve" }, n: { N: `${n}` }, ...special[n] } } }));
  await Promise.all([0, 25, 50, 75, 100].map((from) => dynamodb("BatchWriteItem", { RequestItems: { people: puts.slice(from, from + 25) } })));
  for (const [operator, summary] of [["EQ", /^2 items of 125/], ["NE", /^123 items of 125/]]) {
    await open(`#/tables/people/items?size=300&keys=[["id","EQ","S","eve"]]&filters=[["a.b[0]","${operator}","S","Köln"]]`);
    await see(summary);
  }
  await follow("PartiQL");
  await fill("Statement", "SELECT * FROM people WHERE id = 'eve' AND a.b[0] = 'Köln'");
  await click("Run");
  await see(/^1 item in/);
  assert.deepEqual(await page.locator("thead th").allTextContents(), ["id", "n", "a"]);
}

async function findsSimilarItems() {
  const key = (id, n) => ({ id: { S: id }, n: { N: `${n}` } });
  const put = (id, n) => dynamodb("PutItem", { Item: { ...key(id, n), age: { N: `${n}` }, taste: { L: [{ N: `${3 * n}` }, { N: `${4 * n}` }] } } });
  await Promise.all([put("kim", 1), put("kim", 2), put("kim", 4), put("lee", 2)]);
  await open("#/tables/people");
  await press("Add vector index");
  for (const entry of Object.entries({ Name: "by-taste", "Attribute with the vector": "taste", Dimensions: "2", "Partition key": "id" })) await fill(...entry);
  await page.getByRole("combobox", { name: "Score" }).selectOption("EUCLIDEAN");
  await click("Add filter");
  await fill("Filter attribute", "age");
  await page.getByLabel("Type of the filter attribute").selectOption("N");
  await click("Add");
  await page.getByRole("row", { name: "by-taste active taste" }).waitFor();

  const seeScores = async (title, scores) => {
    await see(title);
    await see(new RegExp(`^${scores.length} items?, the nearest first`));
    assert.deepEqual((await page.locator("td.number").allTextContents()).map(Number), scores);
  };
  await openItem(key("kim", 2));
  await click("Find similar items");
  await seeScores("Items similar to kim, 2", [5, 10]);
  await page.getByRole("link", { name: "Find similar" }).last().click();
  await seeScores("Items similar to kim, 4", [10, 15]);
  await fill("Vector", "[0]");
  await click("Search");
  await see("does not match vector index dimension 2");
  await fill("Vector", "[0, 0]");
  await page.getByLabel("Operator for age").selectOption("GE");
  await fill("Value for age", "2");
  await click("Search");
  await seeScores("Items near a vector", [10, 20]);
}

async function changesSettingsAndWatchesTheStream() {
  await open("#/tables/people");
  for (const setting of ["the stream", "the time to live", "deletion protection"]) {
    await press(`Change ${setting}`);
    if (setting === "the time to live") await page.getByLabel("Attribute with the expiry").fill("expires");
    await click("Turn on");
    await see(`Turned on ${setting}`);
  }
  await see(/^on Change/);
  await click("Change deletion protection");
  await click("Turn off");
  await follow("Stream");
  await see("Waiting for changes");
  await dynamodb("PutItem", { Item: { ...KEY, id: { S: MARKUP }, expires: { N: "4118000000" } } });
  await page.locator("summary", { hasText: MARKUP }).click();
  await follow("Open the item");
  await see(/Expiry: .*2100/);
}

async function seesAFailingTrigger() {
  const mapping = (table) => ({
    EventSourceArn: `arn:aws:dynamodb:r:0:table/${table}/stream/1`,
    FunctionArn: "arn:aws:lambda:r:0:function:mail",
    State: "Enabled",
    Failing: true,
    LagSeconds: 200,
    LastError: MARKUP,
  });
  await page.route("**/ListEventSourceMappings", (route) => route.fulfill({ json: { EventSourceMappings: ["people", "people2"].map(mapping) } }));
  await follow("Stream");
  await see(`Last error: ${MARKUP}`);
  assert.match(await page.locator(".triggers li").innerText(), /^mail\s+State\s+failing\s+Lag\s+3 min/);
  await page.unroute("**/ListEventSourceMappings");
}

async function checksModules() {
  for (const check of Object.values(moduleChecks)) await check(page, ALL_TYPES);
}

async function copiesAndDeletesRows() {
  const key = (n) => ({ id: { S: "max" }, n: { N: `${n}` } });
  const item = (n) => ({ ...key(n), team: { S: "gold" }, note: { S: "=1\u001b\u009b" }, boss: { M: key(4) } });
  await Promise.all([1, 2, 3, 4, 5].map((n) => dynamodb("PutItem", { Item: item(n) })));
  while ((await dynamodb("Query", { IndexName: "by-team", KeyConditionExpression: "team = :t", ExpressionAttributeValues: { ":t": { S: "gold" } } })).Count < 5);
  const left = async () => (await Promise.all([1, 2, 3, 4, 5].map((n) => stored(key(n))))).filter(Boolean).map((it) => Number(it.n.N));
  const choose = (n) => page.getByRole("row").filter({ has: page.getByText(`${n}`, { exact: true }) }).getByRole("checkbox").check();
  const copied = async (label) => {
    await page.evaluate(() => document.querySelector("#toast").replaceChildren());
    await click(label);
    await see("Copied");
    return page.evaluate(() => navigator.clipboard.readText());
  };
  await open('#/tables/people/items?index=by-team&keys=[["team","EQ","S","gold"]]');
  await see(/^5 items/);
  await choose(1);
  const text = await copied("Copy JSON");
  assert.deepEqual([JSON.parse(text), /\p{Cc}/u.test(text)], [item(1), false]);
  assert.match(await copied("Copy for a spreadsheet"), /\n"max"\t1\t"gold"\t.*\t"'=1\\u001b\\u009b"/);
  await click("Show as code");
  assert.match(await copied("Copy"), /"IndexName": "by-team",\s+"ScanIndexForward": True,[^]*\{"S": "gold"\}[^]*get_paginator\("query"\)/);

  await choose(2);
  await dynamodb("UpdateItem", { Key: key(2), AttributeUpdates: { note: { Value: { S: "meanwhile" } } } });
  await click("Delete");
  await click("Delete 2 items");
  await see("Deleted 1 of 2 items");
  await see("n: 2} It has changed");
  await see("1 selected");
  assert.deepEqual([await left(), await page.locator("tbody tr").count()], [[2, 3, 4, 5], 4]);

  await follow("PartiQL");
  const deleteResults = async (projection, condition, summary) => {
    await fill("Statement", `SELECT ${projection} FROM people WHERE id = 'max' AND ${condition}`);
    await click("Run");
    await see(summary);
    await page.getByLabel("Select all rows").check();
    await click("Delete");
  };
  // This row looks like the key of another item.
  await deleteResults("boss.id, boss.n", "n = 3", /^1 item in/);
  await see('also select "id" and "n"');
  await deleteResults('id, "n", team', "n IN (2, 3)", /^2 items in/);
  await click("Delete 2 items");
  await see("Deleted 2 items");
  assert.deepEqual(await left(), [4, 5]);
}

async function seesThatMoreColumnsFollow() {
  const columns = Object.fromEntries([..."abcdefgh"].map((name) => [name, { N: DIGITS }]));
  await dynamodb("PutItem", { Item: { ...KEY, id: { S: "wide" }, ...columns } });
  await fill("Statement", "SELECT * FROM people WHERE id = 'wide'");
  await click("Run");
  const mark = () => page.locator("tbody tr").evaluate((row) => getComputedStyle(row, "::after").visibility);
  await page.getByRole("button", { name: /^\d more columns →/ }).waitFor();
  assert.equal(await mark(), "visible");
  assert.ok(await page.locator(".type-N").evaluateAll((all) => all.every((it) => it.scrollWidth <= it.clientWidth)));
  await page.getByRole("region", { name: "Items" }).evaluate((it) => it.scrollBy(1e4, 0));
  await page.getByRole("button", { name: /^← \d more columns/ }).waitFor();
  assert.equal(await mark(), "hidden");
}

async function offersAReaderOnlyReading() {
  await signOut();
  await signIn("reader");
  await page.getByRole("heading", { name: "Tables" }).waitFor();
  assert.match(await page.locator("#holder").innerText(), /^reader\s+read$/);
  assert.equal(await page.getByRole("link", { name: "Overview" }).count(), 0);
  const offersNoChange = async (text) => {
    await see(text);
    const offers = page.getByRole("button", { name: /^(Create|Delete|Add (index|vector|attribute)|Change|Restore|Save|Remove|Turn)/ });
    assert.deepEqual([await offers.allTextContents(), await page.getByRole("alert").allTextContents()], [[], []]);
  };
  await offersNoChange("people");
  await open("#/tables/people");
  await see("first");
  await offersNoChange("expires");
  await follow("Items");
  await page.getByLabel("Select all rows").check();
  await offersNoChange("Copy JSON");
  await openItem(KEY);
  await offersNoChange("Reload");
  assert.equal(await page.getByLabel("Value of bool").isEditable(), false);
  await follow("Backups");
  await offersNoChange("available");
  await follow("PartiQL");
  await fill("Statement", `UPDATE people SET bool = true WHERE id = 'ada' AND n = ${DIGITS}`);
  await click("Run");
  await see("Your access key does not allow this");
  assert.deepEqual((await stored(KEY)).bool, { BOOL: false });
  const headers = { "x-minidynamo-console": "1", authorization: `Basic ${btoa(`reader:${secretOf("reader")}`)}` };
  assert.match(await (await fetch(`${url}/api/status`, { method: "POST", headers })).text(), /lacks the right `operator`/);
  await signOut();
  await signIn("operator");
}

async function drainsANode() {
  await press(/^May it stop/);
  await click("Check");
  await see("may stop now");
  await press(/^Drain /);
  await click("Drain");
  await page.getByRole("button", { name: /^Stop draining / }).click();
  await click("Stop draining");
  await page.getByText("draining", { exact: true }).waitFor({ state: "detached" });
}

async function showsTheStatusesVerdictOrNone() {
  await see("All is well");
  const problem = { kind: "of_a_later_release", severity: "critical", summary: "all is LOST", details: [MARKUP], advice: "Run `this`." };
  await page.route("**/api/status", (route) => route.fulfill({ json: { cluster_id: "1", shards: 0, nodes: [], routers: [], diagnosis: [problem] } }));
  await page.locator(".verdict.bad", { hasText: "All is LOST. Run this." }).getByText(MARKUP).waitFor();
  await page.route("**/api/status", (route) => route.abort());
  await see("Nothing is known since");
  await page.locator(".verdict").waitFor({ state: "hidden" });
  await page.unroute("**/api/status");
}

async function seesANodeDie() {
  await see("All is well");
  await open("#/tables/people");
  await see("Every shard has a leader");
  process.kill(Number(victim), "SIGKILL");
  await page.waitForFunction(() => [".map .missing", ".map .leader"].every((it) => document.querySelectorAll(it).length === 6));
  await follow("Overview");
  await see("1 of 3 data nodes DOWN");
  await see("1 of 3 zones LOST. Check the machines and the network of <i>a</i>.");
  await page.getByRole("row", { name: /^b up 1 of 1 \d+ \? – [\d.,]+ ms$/ }).waitFor();
  const ResourceArn = (await dynamodb("DescribeTable", {})).Table.TableArn;
  await dynamodb("TagResource", { ResourceArn, Tags: [{ Key: "minidynamo:home", Value: "nowhere" }] });
  await page.getByRole("row", { name: /^people nowhere no replica of \d+ shards/ }).waitFor();
  await page.locator(".tile.down").getByText("Disk and cache: not known").waitFor();
  await page.locator(".tile:not(.down) .storage").getByText(/\d ×/).first().waitFor();
}

async function seesTheLoadFromBeforeThePageOpened() {
  const { points } = await (await fetch(`${url}/history/0`)).json();
  assert.ok(points.some((point) => point.writes > 0 && point.p99 > 0));
  // An hour with one gap, and with errors half an hour ago.
  const minutes = Array.from({ length: 1800 }, (_, n) => ({ ...points[0], time: 1e13 + 2000 * n, failed: n === 900 ? 40 : 0 })).filter((_, n) => n < 100 || n > 200);
  await page.route("**/history/*", (route) => route.fulfill({ json: { points: minutes } }));
  const errors = page.locator(".chart", { hasText: "Errors" });
  await errors.getByText("60 min ago").waitFor();
  assert.equal(await errors.locator(".values > :first-child").textContent(), "50");
  assert.equal((await errors.locator(".line.bad").getAttribute("d")).match(/M/g).length, 2);
  await click("5 minutes");
  await errors.getByText("5 min ago").waitFor();
  assert.equal(await errors.locator(".values > :first-child").textContent(), "1");
  await page.unroute("**/history/*");
}

async function keepsAForeignPageOut() {
  const server = http.createServer((_, response) => response.setHeader("content-type", "text/html").end("<p>foreign</p>"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const foreign = await page.context().newPage();
  await foreign.goto(`http://127.0.0.1:${server.address().port}`);
  const outcomes = await foreign.evaluate(async ([url, key]) => {
    const request = { method: "POST", body: '{"TableName": "people"}', headers: { "x-minidynamo-console": "1", authorization: key } };
    const calls = [fetch(`${url}/about.json`), fetch(`${url}/api/dynamodb/DeleteTable`, request)];
    return (await Promise.allSettled(calls)).map((it) => it.status);
  }, [url, `Basic ${btoa(`operator:${secretOf("operator")}`)}`]);
  assert.deepEqual(outcomes, ["rejected", "rejected"]);
  assert.equal((await dynamodb("DescribeTable", {})).Table.TableStatus, "ACTIVE");
  await foreign.close();
  server.close();
}

async function seesAHotKey() {
  await follow("Top");
  // The router remembers only the last seconds.
  const shown = page.getByRole("rowheader", { name: MARKUP }).waitFor().then(() => true);
  const read = () => stored({ ...KEY, id: { S: MARKUP } }).then(() => false);
  while (!(await Promise.race([shown, read()])));
  const size = page.viewportSize();
  await page.setViewportSize({ width: 390, height: 800 });
  const figure = await page.locator("th.number").first().boundingBox();
  assert.ok(figure.x + figure.width < 390);
  await page.setViewportSize(size);
  await page.goBack();
}

async function control(name, request = {}) {
  const response = await fetch(`${localEndpoint}/_minidynamo/${name}`, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(request) });
  // A hold may wait too long on a busy machine.
  if (response.status === 408) await control(name, request);
  else assert.ok(response.ok, await response.text());
}

/** Calls `local` as a test does. */
async function callLocal(operation, request, status = 200) {
  const headers = { "x-amz-target": `DynamoDB_20120810.${operation}`, "content-type": "application/x-amz-json-1.0" };
  const response = await fetch(localEndpoint, { method: "POST", headers, body: JSON.stringify({ TableName: "shop", ...request }) });
  assert.equal(response.status, status, await response.text());
}

async function pagesUnfoldsAndGroups() {
  const schema = (...names) => names.map((AttributeName, n) => ({ AttributeName, KeyType: n ? "RANGE" : "HASH" }));
  const ProvisionedThroughput = { ReadCapacityUnits: 5, WriteCapacityUnits: 1 };
  await control("pause");
  await callLocal("CreateTable", {
    KeySchema: schema("id", "n"),
    AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }, { AttributeName: "n", AttributeType: "N" }],
    GlobalSecondaryIndexes: [{ IndexName: "by-n", KeySchema: schema("n"), Projection: { ProjectionType: "ALL" }, ProvisionedThroughput }],
    ProvisionedThroughput,
  });
  const nested = { M: { [MARKUP]: { L: Array.from({ length: 101 }, (_, n) => ({ S: `<i>${n}` })) } } };
  const put = (n) => callLocal("PutItem", { Item: { id: { S: n % 2 ? "bob" : MARKUP }, n: { N: `${n}` }, ...(n % 2 ? { age: { N: "1" } } : { nested }) } });
  await Promise.all(Array.from({ length: 30 }, (_, n) => put(n)));
  await page.goto(`${localUrl}/#/backups`);
  await see("New backups are not encrypted.");
  await page.goto(`${localUrl}/#/tables/shop`);
  await page.locator(".facts", { hasText: /Items30.*provisioned.*5 read units, 1 write unit/ }).waitFor();
  await follow("Items");
  await see("1 to 25 of about 30");
  await click("Group by partition key");
  const group = page.locator(".group", { has: page.getByRole("heading", { name: MARKUP }) });
  assert.deepEqual(await group.locator("thead th").allTextContents(), ["n", "nested"]);
  await group.locator("summary").first().click();
  await group.locator("li summary", { hasText: MARKUP }).click();
  await click("1 more");
  await see("100: <i>100");
  await group.getByRole("checkbox").nth(1).check();
  await click("Delete");
  await see(`{id: "${MARKUP}", n: 2}`);
  await click("Cancel");
  await press("Next");
  await see("26 to 30 of 30");
}

async function debugsATest() {
  await control("hold", { what: "indexes" });
  await control("fault", { effect: "fail", operation: "PutItem", times: 2 });
  await callLocal("PutItem", { Item: ALL_TYPES }, 500);
  await follow("Overview");
  await see("1 provoked error since the last reset");
  await see("In memory");
  assert.doesNotMatch(await page.locator("main").innerText(), /All is well|Disk|Drain/);
  await page.locator("#controls", { hasText: /--rough is paused.*indexes are held.*--rough 7.*fail for PutItem \(1 of 2 hits/ }).waitFor();
  await open("#/tables/shop");
  await page.getByRole("row", { name: "by-n global held" }).waitFor();
  await follow("by-n");
  await see("This index is held");
  await follow("Calls");
  await see(/^32 calls · \d+ write units/);
  await fill("Filter", "putitem BOB");
  await see("15 of 32 calls");
  await fill("Filter", "");
  await click("Errors");
  await see("1 of 32 calls");
  await page.locator("summary", { hasText: "InternalServerError" }).click();
  await page.locator(".calls details", { hasText: "rule 1" }).getByText(MARKUP).last().waitFor();
  const headers = { "x-minidynamo-console": "1", origin: "https://foreign.example" };
  assert.equal((await fetch(`${localUrl}/api/controls/calls`, { method: "POST", headers, body: '{"last": 1}' })).status, 403);
}

async function countsEachProvokedErrorOnce() {
  const put = ["PutItem", { Item: KEY }];
  const transaction = (more) => ["TransactWriteItems", { TransactItems: [{ Put: { TableName: "shop", Item: KEY, ...more } }] }];
  await control("faults", { clear: true });
  for (const [effect, request, status] of [["lose-answer", put, 500], ["throttle", put, 400], ["conflict", put, 400], ["conflict", transaction(), 400]]) {
    await control("fault", { effect });
    await callLocal(...request, status);
  }
  await callLocal(...transaction({ ConditionExpression: "attribute_exists(nothing)" }), 400);
  const counts = (await (await fetch(`${localUrl}/metrics`)).text()).matchAll(/operation="refused",outcome="(\w+)"\} ([1-9]\d*)/g);
  const expected = { OUTCOME_UNKNOWN: "2", OVERLOADED: "1", TRANSACTION_CONFLICT: "1", TRANSACTION_CANCELLED: "1" };
  assert.deepEqual(Object.fromEntries([...counts].map((it) => it.slice(1))), expected);
}

run(
  [
    logsIn,
    drainsANode,
    createsATable,
    seesAHotKey,
    editsAnItem,
    opensLargeItems,
    pagesQueriesAndFilters,
    runsAStatement,
    restoresABackup,
    findsItemsBeyondTheFirstPage,
    findsSimilarItems,
    changesSettingsAndWatchesTheStream,
    seesAFailingTrigger,
    checksModules,
    copiesAndDeletesRows,
    seesThatMoreColumnsFollow,
    offersAReaderOnlyReading,
    seesTheLoadFromBeforeThePageOpened,
    keepsAForeignPageOut,
    showsTheStatusesVerdictOrNone,
    seesANodeDie,
    pagesUnfoldsAndGroups,
    debugsATest,
    countsEachProvokedErrorOnce,
  ],
  (opened) => (page = opened),
);
