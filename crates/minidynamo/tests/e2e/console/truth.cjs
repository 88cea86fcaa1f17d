// Freezes, kills and restarts the server below an open console. The arguments are the binary, a data directory and a file of keys.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { Server } = require("./server.cjs");
const { click, follow, fill, see, open, signIn, run } = require("./user.cjs");

const [binary, directory, keys] = process.argv.slice(2);
const server = new Server(binary, directory);
const TICK = 250;

let page;
const warning = () => page.getByRole("alert").filter({ hasText: "Nothing is known since" });
const gone = (locator) => locator.waitFor({ state: "hidden" });
const verdict = () => page.getByText("All is well");
const stored = async (id) => (await dynamodb("GetItem", { Key: { id: { S: id } }, ConsistentRead: true })).Item;

async function dynamodb(operation, request) {
  const body = JSON.stringify({ TableName: "shop", ...request });
  const response = await fetch(`${server.url}/api/dynamodb/${operation}`, { method: "POST", headers: { "x-minidynamo-console": "1" }, body });
  assert.ok(response.ok, await response.clone().text());
  return response.json();
}

async function seeOneWarning(cause) {
  await warning().filter({ hasText: cause }).waitFor();
  assert.equal(await page.getByRole("alert").count(), 1);
}

/** Only the test moves the page's clock meanwhile, so the machine's speed does not matter. */
async function withOwnClock(action) {
  // A clock can pause only at a time that has not passed, so it must stand still first.
  await page.clock.setFixedTime(await page.evaluate(() => Date.now()));
  const now = await page.evaluate(() => Date.now());
  await page.clock.pauseAt(now);
  await page.clock.setSystemTime(now);
  await action();
  await page.clock.resume();
}

/** How long the page has known nothing when it first warns, by its own clock. */
async function millisUntilWarning() {
  while (!(await warning().isVisible())) await page.clock.runFor(TICK);
  return warning().locator("time").evaluate((time) => Date.now() - Date.parse(time.dateTime));
}

/** Lets the page answer its own requests from a record. The status takes `statusMillis`. */
async function replayAnswers() {
  await page.evaluate(async () => {
    const request = { method: "POST", headers: { "x-minidynamo-console": "1" } };
    const answers = { "history/": '{"points": []}', "about.json": await (await fetch("about.json")).text() };
    for (const path of ["api/status", "api/controls/status"]) answers[path] = await (await fetch(path, request)).text();
    globalThis.statusMillis = 0;
    globalThis.fetch = async (path) => {
      if (path === "api/status") await new Promise((resolve) => setTimeout(resolve, globalThis.statusMillis));
      return { ok: true, text: async () => answers[path.replace(/\d+$/, "")] };
    };
  });
}

const setHidden = (isHidden) =>
  page.evaluate((value) => {
    Object.defineProperty(document, "hidden", { value, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  }, isHidden);

async function opensTheConsole() {
  await server.start("--controls");
  await dynamodb("CreateTable", {
    KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
    AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
    BillingMode: "PAY_PER_REQUEST",
  });
  while ((await dynamodb("DescribeTable")).Table.TableStatus !== "ACTIVE");
  await dynamodb("PutItem", { Item: { id: { S: "tea" }, note: { S: "green" } } });
  await page.clock.install();
  await page.goto(server.url);
  await verdict().waitFor();
}

async function warnsOfAFrozenRouterWithinFiveSeconds() {
  await page.getByText("now", { exact: true }).first().waitFor();
  await withOwnClock(async () => {
    server.signal("SIGSTOP");
    assert.ok((await millisUntilWarning()) <= 5000);
    await page.clock.runFor(2000);
    await seeOneWarning("The router does not answer");
    assert.doesNotMatch(await page.locator("main").innerText(), /All is well|^up$|^now$|\d reads/m);
  });
  server.signal("SIGCONT");
  await verdict().waitFor();
  await gone(warning());
}

async function hidesTheVerdictOfAHiddenTabUntilItIsNew() {
  await setHidden(true);
  await gone(verdict());
  const asked = Promise.withResolvers();
  await page.route("**/api/status", asked.resolve, { times: 1 });
  await setHidden(false);
  const route = await asked.promise;
  assert.equal(await verdict().isVisible(), false);
  await route.continue();
  await verdict().waitFor();
}

/** Shows a new overview, which has learned nothing yet, and gets its answers from the record. */
async function withReplayedOverview(action) {
  await follow("PartiQL");
  await replayAnswers();
  // A real request may still be under way.
  await page.evaluate(async () => (await import("/contact.js")).routerAnswers());
  await follow("Overview");
  await verdict().waitFor();
  await withOwnClock(action);
  await page.reload();
}

const delayStatus = (millis) => page.evaluate((value) => void (globalThis.statusMillis = value), millis);

function warnsOfACallThatHangs() {
  return withReplayedOverview(async () => {
    await delayStatus(60_000);
    assert.ok((await millisUntilWarning()) <= 5000);
    await seeOneWarning("The router is running, but");
    assert.equal(await verdict().isVisible(), false);
  });
}

function getsUsedToASlowCluster() {
  return withReplayedOverview(async () => {
    await delayStatus(6000);
    await page.clock.runFor(18_000);
    for (let second = 0; second < 16; second++) {
      await page.clock.runFor(1000);
      assert.deepEqual([await warning().count(), await verdict().isVisible()], [0, true]);
    }
  });
}

async function saysFromWhenAViewIsIfTheRouterRefuses() {
  await verdict().waitFor();
  await page.route("**/api/status", (route) => route.fulfill({ status: 503, json: { error: { reason: "OVERLOADED", message: "too many requests" } } }));
  await page.getByRole("alert").filter({ hasText: /Too many requests.*The view is from/ }).waitFor();
  assert.equal(await verdict().isVisible(), false);
  await page.unroute("**/api/status");
}

async function warnsOnceInEveryViewOfAKilledRouter() {
  await follow("Top");
  await see("in the last 10 s");
  await server.kill();
  await seeOneWarning("The router does not answer");
  await click("Pause");
  await see(/Paused\. The view is from .*GMT\+5:30/);
  await seeOneWarning("The router does not answer");
  for (const view of ["", "calls", "tables", "tables/shop", "tables/shop/stream", "backups", "partiql", "tables/shop/items"]) {
    const failure = page.waitForEvent("requestfailed", (request) => request.url().includes("/api/"));
    await open(`#/${view}`);
    await failure;
    await page.evaluate(async () => (await import("/contact.js")).routerAnswers());
    await seeOneWarning("The router does not answer");
  }
}

async function recoversWithoutControls() {
  await server.start();
  await page.getByRole("cell", { name: "green" }).waitFor();
  await see(/Read at .*GMT\+5:30/);
  await gone(page.getByRole("link", { name: "Calls" }));
  await follow("Overview");
  await verdict().waitFor();
  await gone(page.getByRole("alert"));
}

async function asksForAKeyAndKeepsEditsAndDialogs() {
  await open("#/tables/shop/items");
  await follow("tea");
  await fill("Value of note", "black");
  await click("Delete");
  await server.kill();
  await server.start(`--access-keys=${keys}`);
  await see("The router now demands an access key. Sign in to go on with your work.");
  await page.keyboard.press("Escape");
  await signIn("writer");
  await page.locator("#holder", { hasText: "writer" }).waitFor();
  await page.getByRole("dialog", { name: "Delete this item?" }).getByRole("button", { name: "Cancel" }).click();
  assert.equal(await page.getByLabel("Value of note").inputValue(), "black");
}

async function saysThatTheKeyIsRevoked() {
  execFileSync(binary, ["key", "revoke", "writer", `--access-keys=${keys}`]);
  server.signal("SIGHUP");
  const read = () => page.evaluate(async () => (await import("/api.js")).listTables().then(() => true, () => false));
  while (await read());
  await see("The router no longer accepts the key writer.");
}

async function goesOnWhenNoKeyIsNeededAnyMore() {
  await server.kill();
  await server.start();
  await gone(page.getByRole("dialog"));
  await click("Save");
  await see("Saved the item");
  assert.deepEqual((await stored("tea")).note, { S: "black" });
}

async function namesANewVersion() {
  await page.route("**/about.json", (route) => route.fulfill({ json: { version: "99.0.0" } }));
  await see("The router now has version 99.0.0");
}

const endsTheServer = () => server.kill();

run(
  [
    opensTheConsole,
    warnsOfAFrozenRouterWithinFiveSeconds,
    hidesTheVerdictOfAHiddenTabUntilItIsNew,
    warnsOfACallThatHangs,
    getsUsedToASlowCluster,
    saysFromWhenAViewIsIfTheRouterRefuses,
    warnsOnceInEveryViewOfAKilledRouter,
    recoversWithoutControls,
    asksForAKeyAndKeepsEditsAndDialogs,
    saysThatTheKeyIsRevoked,
    goesOnWhenNoKeyIsNeededAnyMore,
    namesANewVersion,
    endsTheServer,
  ],
  (opened) => (page = opened),
);
