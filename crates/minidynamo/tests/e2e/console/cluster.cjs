// Uses the console of a cluster with TLS, four data nodes and an encrypted backup store. It kills one data node.
// The folder of the arguments has `certs` of `certs create`, and the router's `backup.keys` with one key.
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const tls = require("node:tls");
const { promisify } = require("node:util");
const { DIGITS, secretOf, click, press, follow, fill, see, open, signIn, run } = require("./user.cjs");

const [url, binary, folder, routerAddress, routerPid, victimAddress, victimPid] = process.argv.slice(2);
const CA_FILE = `${folder}/certs/cluster/ca.pem`;
const KEYS_FILE = `${folder}/backup.keys`;
const OPERATOR = `operator:${secretOf("operator")}`;
const WITHIN_MILLIS = 90_000;
const SHARDS = 4;

const key = (id) => ({ id: { S: id } });
const product = (id, price) => ({ ...key(id), price: { N: `${price}` }, photo: { B: "AP8=" }, info: { M: { origin: { SS: ["Köln"] } } } });
const byId = (items) => Object.fromEntries(items.map((it) => [it.id.S, it]));
const CART = product("cart", DIGITS);

let page;
/** What the table `shop` must contain, by id. */
const shop = byId(Array.from({ length: 20 }, (_, n) => product(`p${n}`, n)));
/** Earlier values of `shop`. */
const states = {};
/** The ids of the backup keys. */
const keys = {};

const execute = async (program, words, options) => (await promisify(execFile)(program, words, options)).stdout.trim();

/** Runs the command line as the operator. */
function minidynamo(...words) {
  const env = { MINIDYNAMO_ROUTER: routerAddress, MINIDYNAMO_CA_FILE: CA_FILE, MINIDYNAMO_KEY: OPERATOR };
  return execute(binary, words, { env });
}

/** Calls the router as another user would meanwhile. */
async function dynamodb(operation, request) {
  const headers = { "x-minidynamo-console": "1", authorization: `Basic ${btoa(OPERATOR)}` };
  const response = await fetch(`${url}/api/dynamodb/${operation}`, { method: "POST", headers, body: JSON.stringify(request) });
  assert.ok(response.ok, await response.clone().text());
  return response.json();
}

/** Repeats a check until it passes. */
async function eventually(check) {
  const deadline = performance.now() + WITHIN_MILLIS;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
    await sleep(200);
  }
}

const scan = async (TableName) => byId((await dynamodb("Scan", { TableName, ConsistentRead: true })).Items);
const statusSays = (text) => eventually(async () => assert.match(await minidynamo("status"), new RegExp(text)));
const untilActive = (TableName) => eventually(async () => assert.equal((await dynamodb("DescribeTable", { TableName })).Table.TableStatus, "ACTIVE"));
const dialog = () => page.getByRole("dialog");
const rowOf = (list, name) => page.getByRole("region", { name: list, exact: true }).getByRole("row", { name });
const tileOf = (address) => page.getByRole("listitem").filter({ has: page.getByRole("heading", { name: address, exact: true }) });
const needsNewKey = () => new RegExp(`needs backup key ${keys.new}: add that key to the file of --backup-keys`);

/** Chromium reads the authorities that its user trusts from a database in the home directory. */
async function trustTheAuthority() {
  process.env.HOME = `${folder}/home`;
  const database = `${process.env.HOME}/.pki/nssdb`;
  fs.mkdirSync(database, { recursive: true });
  await execute("certutil", ["-d", `sql:${database}`, "-N", "--empty-password"]);
  await execute("certutil", ["-d", `sql:${database}`, "-A", "-t", "C,,", "-n", "minidynamo", "-i", CA_FILE]);
  tls.setDefaultCACertificates([fs.readFileSync(CA_FILE, "utf8")]);
}

async function createTableWithHistory(TableName, items) {
  await dynamodb("CreateTable", {
    TableName,
    KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
    AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
    BillingMode: "PAY_PER_REQUEST",
    Tags: [{ Key: "minidynamo:shards", Value: `${TableName === "shop" ? SHARDS : 1}` }],
  });
  await untilActive(TableName);
  await Promise.all(items.map((Item) => dynamodb("PutItem", { TableName, Item })));
  // The command waits for the first full copy.
  await minidynamo("backup", "enable", TableName);
}

/** Replaces the router's backup keys with those of a file. */
function giveTheRouter(file) {
  fs.copyFileSync(file, `${KEYS_FILE}.next`);
  fs.renameSync(`${KEYS_FILE}.next`, KEYS_FILE);
  process.kill(Number(routerPid), "SIGHUP");
}

async function setPrice(id, price) {
  await open(`#/tables/shop/item?key=${encodeURIComponent(JSON.stringify(key(id)))}`);
  await fill("Value of price", price);
  await click("Save");
  await page.getByRole("link", { name: id, exact: true }).waitFor();
  shop[id] = product(id, price);
  assert.deepEqual(await scan("shop"), shop);
}

/** Submits the open dialog of a restore, and returns the items of the new table. */
async function restoreAs(table) {
  await fill("Name of the new table", table);
  await click("Restore");
  await page.getByRole("heading", { name: table, exact: true }).waitFor();
  await page.getByText("active", { exact: true }).waitFor();
  return scan(table);
}

/** Enters the last time that the open dialog offers. */
async function chooseTheLastTime() {
  const [, day, time] = (await dialog().innerText()).match(/until (\S+) (\S+) UTC\./);
  // The field takes a time only in its shortest form.
  await fill("Time to restore (UTC)", `${day}T${time.replace(/\.?0+$/, "").replace(/:00$/, "")}`);
}

/** Returns the text of the question that a button opens, once the router has said whether there is a way back. */
async function questionOf(opener) {
  await press(opener);
  // With a backup, the history does not matter.
  if (opener === "Empty table") await dialog().getByLabel("Create a backup first").uncheck();
  await dialog().getByText("Point-in-time recovery is").waitFor();
  const text = await dialog().innerText();
  await click("Cancel");
  return text;
}

/** Waits until the map has the replicas and the leaders that `describe-table` lists, and returns these shards. */
function untilTheMapIsTrue() {
  const cells = page.getByRole("region", { name: "Shards by nodes" }).getByRole("img");
  return eventually(async () => {
    const { shards } = JSON.parse(await minidynamo("describe-table", "shop", "--output", "json"));
    const roleOf = (shard, { node, address }) => (address === victimAddress ? "unreachable" : node === shard.leader ? "leader" : "follower");
    const expected = shards.flatMap((shard) => shard.replicas.map((it) => `Shard ${shard.index} on ${it.address}: ${roleOf(shard, it)}`));
    const labels = await cells.evaluateAll((all) => all.map((it) => it.ariaLabel));
    assert.deepEqual(labels.map((it) => it.replace(/(: \w+).*/, "$1")).sort(), expected.sort());
    assert.equal(expected.length, 3 * SHARDS);
    return shards;
  });
}

async function signsInOverTls() {
  page.setDefaultTimeout(WITHIN_MILLIS);
  await page.goto(url);
  const [response] = await Promise.all([page.waitForResponse("**/api/status"), signIn("operator")]);
  assert.equal((await response.securityDetails()).protocol, "TLS 1.3");
  await tileOf(victimAddress).getByText("up", { exact: true }).waitFor();
  await see("the connection to ZooKeeper has no TLS");
}

async function editsAnItem() {
  await statusSays("new backups: encrypted with key");
  await createTableWithHistory("shop", Object.values(shop));
  await setPrice("p0", DIGITS);
}

async function createsAnEncryptedBackup() {
  [keys.old] = fs.readFileSync(KEYS_FILE, "utf8").match(/^\w+/m);
  await follow("Backups");
  await see(`New backups are encrypted with key ${keys.old}.`);
  await rowOf("Histories", /^shop on /).waitFor();
  await click("Create backup");
  await fill("Name", "old");
  await click("Create");
  await rowOf("Backups", /^old shop available /).waitFor();
  states.backedUp = structuredClone(shop);
}

async function losesADataNode() {
  await follow("Overview");
  await tileOf(victimAddress).waitFor();
  process.kill(Number(victimPid), "SIGKILL");
  await tileOf(victimAddress).getByText("down", { exact: true }).waitFor();
  // The headline has the worst problem, so no shard is without a leader.
  await page.getByRole("status").filter({ hasText: `1 of 4 data nodes DOWN. Bring back ${victimAddress}, or see` }).waitFor();
  await see("UNDER-REPLICATED. Stop no further node.");

  await open("#/tables/shop");
  await see(`${SHARDS} shards with 3 replicas each. Every shard has a leader.`);
  const shards = await untilTheMapIsTrue();
  const weakened = shards.filter((shard) => shard.replicas.some((it) => it.address === victimAddress));
  await page.getByLabel("Only shards that need attention").check();
  const columns = page.getByRole("region", { name: "Shards by nodes" }).getByRole("columnheader", { name: /^\d+$/ });
  await eventually(async () => assert.deepEqual(await columns.allTextContents(), weakened.map((it) => `${it.index}`)));

  const needed = weakened[0].replicas.find((it) => it.address !== victimAddress);
  await follow("Overview");
  await press(`May it stop? ${needed.address}`);
  await click("Check");
  await dialog().getByText("Don't stop it now").waitFor();
  await click("Cancel");
}

async function worksWithoutTheNode() {
  await setPrice("p1", "100");
  await follow("p2");
  await page.getByLabel("Value of price").waitFor();
  await press("Delete");
  await dialog().getByText("you can bring deleted items back").waitFor();
  await click("Delete item");
  await page.getByRole("link", { name: "p1", exact: true }).waitFor();
  delete shop.p2;
  assert.deepEqual(await scan("shop"), shop);
}

async function seesTheReplicasReplaced() {
  await minidynamo("forget-node", victimAddress, "--yes");
  await open("#/tables/shop");
  await eventually(async () => assert.doesNotMatch(await minidynamo("status"), /DOWN|UNDER-REPLICATED/));
  const shards = await untilTheMapIsTrue();
  assert.ok(shards.every((shard) => shard.replicas.every((it) => it.address !== victimAddress)));
  await page.getByLabel("Only shards that need attention").check();
  await see("No shard needs attention.");
  await follow("Overview");
  await eventually(async () => assert.equal(await page.getByRole("button", { name: "May it stop?" }).count(), 3));
  assert.doesNotMatch(await page.getByRole("main").innerText(), /DOWN|UNDER-REPLICATED/);
}

async function restoresTheWritesSinceTheLoss() {
  await follow("Backups");
  await press("Restore a time of shop");
  assert.deepEqual(await restoreAs("shop-now"), shop);
  states.beforeTheNewKey = structuredClone(shop);
}

/** The history of `shop` has both keys. So has that of `carts`, which has ended. That of `orders` has only the new key. */
async function rotatesTheKey() {
  await createTableWithHistory("carts", [CART]);
  fs.copyFileSync(KEYS_FILE, `${folder}/old.keys`);
  fs.copyFileSync(KEYS_FILE, `${folder}/both.keys`);
  keys.new = await minidynamo("backup", "key", "create", `${folder}/both.keys`);
  giveTheRouter(`${folder}/both.keys`);
  await statusSays(`new backups: encrypted with key ${keys.new}`);

  await setPrice("p3", "300");
  await minidynamo("backup", "create", "shop", "--name", "new");
  await createTableWithHistory("orders", [product("order", 1)]);
  await dynamodb("PutItem", { TableName: "carts", Item: product("late", 2) });
  await minidynamo("delete-table", "carts", "--yes");
  await eventually(async () => assert.match(await minidynamo("backup", "list"), /^carts +table-deleted /m));
  // A restore stores the newest changes, so the history now has a file with the new key.
  await minidynamo("restore", "shop", "--to", "flushed");
  await follow("Backups");
  await see(`New backups are encrypted with key ${keys.new}.`);
  await rowOf("Histories", /^carts table deleted /).waitFor();
}

async function seesThatATableIsGone() {
  for (const view of ["changes", "stream"]) {
    await follow("Overview");
    await open(`#/tables/carts/${view}`);
    await see("There is no such table");
  }
}

async function seesWhatIsLocked() {
  await follow("Overview");
  giveTheRouter(`${folder}/old.keys`);
  await see(`lacks the active backup key ${keys.new}`);
  await eventually(async () => assert.match(await minidynamo("backup", "list"), /4 backups or histories are locked/));
  await follow("Backups");
  for (const [list, name, isOffered] of [
    ["Histories", /^shop on Some times are locked/, true],
    ["Histories", /^carts locked /, true],
    ["Histories", /^orders locked /, false],
    ["Backups", /^new shop locked /, false],
  ]) {
    const row = rowOf(list, name);
    assert.match(await row.innerText(), needsNewKey());
    assert.equal(await row.getByRole("button", { name: "Restore" }).isEnabled(), isOffered, name.source);
  }
  assert.match(await rowOf("Histories", /^shop on /).getByText("on", { exact: true }).getAttribute("class"), /warning/);
  await see(`No backups can be made, because no router has the active key ${keys.new}.`);
  assert.doesNotMatch(await page.getByRole("main").innerText(), /New backups are encrypted|`/);
  assert.ok(await page.getByRole("button", { name: "Create backup" }).isDisabled());
}

async function isRefusedWithoutDoubt() {
  for (const [operation, request] of [
    ["CreateBackup", { TableName: "shop", BackupName: "refused" }],
    ["RestoreTableToPointInTime", { SourceTableName: "shop", TargetTableName: "refused", UseLatestRestorableTime: true }],
  ]) {
    await assert.rejects(dynamodb(operation, request), ({ message }) => {
      const { error } = JSON.parse(message);
      assert.equal(error.reason, "INVALID_REQUEST");
      assert.ok(error.message.includes(keys.new), error.message);
      assert.doesNotMatch(error.message, /may have been applied/);
      return true;
    });
  }
}

async function restoresOnlyWhatIsNotLocked() {
  await press("Restore old");
  assert.deepEqual(await restoreAs("shop-old"), states.backedUp);

  for (const [table, target, items] of [
    ["carts", "carts-old", byId([CART])],
    ["shop", "shop-unlocked", states.beforeTheNewKey],
  ]) {
    await follow("Backups");
    await press(`Restore a time of ${table}`);
    const offer = await dialog().innerText();
    assert.match(offer, needsNewKey());
    assert.doesNotMatch(offer, /until now|Empty means/);
    await chooseTheLastTime();
    assert.deepEqual(await restoreAs(target), items);
  }
}

async function getsNoFalsePromise() {
  await open("#/tables/orders/changes");
  await see(needsNewKey());
  assert.equal(await page.getByRole("button", { name: "Show changes" }).count(), 0);
  await open("#/tables/shop/changes");
  await see("Some times are locked");
  assert.doesNotMatch(await page.getByRole("main").innerText(), /Empty means now/);
  await click("Show changes");
  await see("3 changed items: 2 updated, 0 inserted, 1 deleted");

  await follow("Items");
  await page.getByLabel("Select row 1", { exact: true }).check();
  const questions = [await questionOf("Delete"), await questionOf("Empty table")];
  await follow("Details");
  questions.push(await questionOf("Delete table"));
  for (const question of questions) {
    assert.match(question, /may not bring the items back, because it is locked/);
    assert.match(question, needsNewKey());
    assert.doesNotMatch(question, /you can/);
  }

  await press("Turn off point-in-time recovery");
  await dialog().getByText("The history so far is locked").waitFor();
  assert.doesNotMatch(await dialog().innerText(), /can still restore/);
  await click("Cancel");

  await press("Delete table");
  await fill("Type shop to confirm", "shop");
  await click("Delete table");
  await dialog().getByRole("alert").getByText("shop is not deleted, because its latest writes could not be restored").waitFor();
  await click("Cancel");
}

async function restoresEverythingWithTheKey() {
  await setPrice("p4", "400");
  giveTheRouter(`${folder}/both.keys`);
  await eventually(async () => assert.doesNotMatch(await minidynamo("backup", "list"), /locked/));
  await follow("Backups");
  await rowOf("Histories", /^orders on /).waitFor();
  await rowOf("Backups", /^new shop available /).waitFor();
  await press("Restore a time of carts");
  assert.deepEqual(await restoreAs("carts"), byId([CART, product("late", 2)]));
  await follow("Backups");
  await press("Restore a time of shop");
  assert.deepEqual(await restoreAs("shop-latest"), shop);
}

const steps = [
  signsInOverTls,
  editsAnItem,
  createsAnEncryptedBackup,
  losesADataNode,
  worksWithoutTheNode,
  seesTheReplicasReplaced,
  restoresTheWritesSinceTheLoss,
  rotatesTheKey,
  seesThatATableIsGone,
  seesWhatIsLocked,
  isRefusedWithoutDoubt,
  restoresOnlyWhatIsNotLocked,
  getsNoFalsePromise,
  restoresEverythingWithTheKey,
];
trustTheAuthority().then(() => run(steps, (opened) => (page = opened)));
