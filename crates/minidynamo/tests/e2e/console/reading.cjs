// Reads every view at 390 px and by keyboard, with long keys and values. The argument is the URL of a console without keys.
const assert = require("node:assert/strict");
const { click, press, fill, see, open, run } = require("./user.cjs");

const [url] = process.argv.slice(2);
const TABLE = "orders-of-the-shop-in-the-north-of-europe";
const PREFIX = `customer#${"2026-eu-north#".repeat(7)}`;
const IDS = ["ada", "bob", "cy", "dee"].map((name) => PREFIX + name);
const STORY = "The same words begin both values. ".repeat(6);

let page;
const key = (id) => ({ id: { S: id } });
const put = (ending) => Promise.all(IDS.map((id) => dynamodb("PutItem", { Item: { ...key(id), note: { S: `${STORY}It is ${ending}.` }, tags: { SS: [PREFIX] } } })));
const enter = (text) => page.locator("summary", { hasText: text }).first().press("Enter");

const send = (path, request) => fetch(`${url}/api/${path}`, { method: "POST", headers: { "x-minidynamo-console": "1" }, body: JSON.stringify(request) });

async function dynamodb(operation, request) {
  const response = await send(`dynamodb/${operation}`, { TableName: TABLE, ...request });
  assert.ok(response.ok, await response.clone().text());
  return response.json();
}

/** Runs in the page. Only a table of items and the map of shards may scroll sideways, and only what unfolds may be cut. */
function findUnreadable() {
  const shown = [...document.querySelectorAll("body *")].filter((it) => it.checkVisibility() && !it.closest("thead, svg, #skip"));
  const isOffScreen = (it) => !it.closest(".overflow table, .map") && it.getBoundingClientRect().right > document.documentElement.clientWidth + 1;
  const isCut = (it) => getComputedStyle(it).textOverflow === "ellipsis" && it.scrollWidth > it.clientWidth && !it.closest(".nested summary, .history");
  const hasTooltip = (it) => it.title !== "" && !it.matches("input");
  return [isOffScreen, isCut, hasTooltip].flatMap((check) => shown.filter(check).map((it) => `${check.name}: ${it.outerHTML.slice(0, 120)}`));
}

async function assertReadable() {
  assert.deepEqual(await page.evaluate(findUnreadable), []);
}

async function opensTheConsole() {
  const definitions = ["id", "shelf"].map((AttributeName) => ({ AttributeName, AttributeType: "S" }));
  const [KeySchema, byShelf] = definitions.map(({ AttributeName }) => [{ AttributeName, KeyType: "HASH" }]);
  await dynamodb("CreateTable", {
    KeySchema,
    AttributeDefinitions: definitions,
    GlobalSecondaryIndexes: [{ IndexName: "by-shelf", KeySchema: byShelf, Projection: { ProjectionType: "KEYS_ONLY" } }],
    StreamSpecification: { StreamEnabled: true, StreamViewType: "NEW_AND_OLD_IMAGES" },
    BillingMode: "PAY_PER_REQUEST",
  });
  while ((await dynamodb("DescribeTable")).Table.TableStatus !== "ACTIVE");
  await put("old");
  await dynamodb("UpdateContinuousBackups", { PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled: true } });
  const history = async () => (await dynamodb("DescribeContinuousBackups")).ContinuousBackupsDescription.PointInTimeRecoveryDescription;
  while (!(await history()).EarliestRestorableDateTime);
  await dynamodb("CreateBackup", { BackupName: "before-the-change-of-all-notes" });
  await put("new");
  await page.setViewportSize({ width: 390, height: 800 });
  await page.goto(url);
}

async function readsWhatTheOverviewsFiguresMean() {
  await see("Amplification");
  await page.locator("summary").last().press("Enter");
  // A refresh must not close it.
  for (let answers = 0; answers < 2; answers++) await page.waitForResponse("**/api/status");
  await see("Bytes written to disk for each byte stored");
  await assertReadable();
}

async function readsWholeKeysInTop() {
  await open("#/top");
  // The router remembers only the last seconds.
  const shown = page.getByRole("rowheader", { name: IDS[0] }).waitFor().then(() => true);
  const read = () => dynamodb("GetItem", { Key: key(IDS[0]) }).then(() => false);
  while (!(await Promise.race([shown, read()])));
  await enter("What the figures mean");
  await see("an error that the client has caused");
  await assertReadable();
}

async function seesNoRefusedRequestAsFailed() {
  let row;
  while (!(row?.writes_per_second > 0)) {
    assert.equal((await send("dynamodb/UpdateItem", { TableName: TABLE, Key: key("invalid"), UpdateExpression: "SET a = absent" })).status, 400);
    row = (await (await send("top", {})).json()).partition_keys.find((it) => it.partition_key === "invalid");
  }
  assert.equal(row.failures_per_second, 0);
}

async function readsWholeItems() {
  await open(`#/tables/${TABLE}/items`);
  for (const id of IDS) await page.getByRole("link", { name: id }).waitFor();
  await enter("The same words");
  await see("It is new.");
  await enter("<<");
  await page.locator("li summary").first().press("Enter");
  await page.locator("li pre", { hasText: PREFIX }).waitFor();
  await assertReadable();
  await page.getByRole("link", { name: IDS[0] }).press("Enter");
  await page.getByLabel("Value of note").waitFor();
  await assertReadable();
}

async function readsWhereValuesDiffer() {
  await open(`#/tables/${TABLE}/changes`);
  await press("Show changes");
  await page.getByRole("row", { name: IDS[3] }).getByText(/It is old\." → "….*It is new\."/).waitFor();
  await enter("The whole item");
  await see(`${STORY}It is old.`);
  await page.getByLabel("Select all rows").press("Space");
  await see("4 selected");
  await assertReadable();
}

async function readsWhichTimesTheHistoryHas() {
  await fill("From (UTC)", "2020-01-01T00:00");
  await click("Show changes");
  await page.getByRole("alert").getByText(/^The history has the times from .* UTC until now\. Choose a period/).waitFor();
}

async function readsTheStreamInUtc() {
  await open(`#/tables/${TABLE}/stream`);
  const line = page.locator("summary", { hasText: IDS[0] }).filter({ hasText: /^\d\d:\d\d:\d\d UTC.*It is old\. → .*It is new\./ });
  await line.press("Enter");
  await see(/your time: .*GMT\+5:30/);
  await press("Pause");
  await see("Paused. The view is from");
  await assertReadable();
  await put("newer");
  await press("Continue");
  await see("It is newer.");
}

async function reachesEveryButton() {
  for (const view of ["backups", `tables/${TABLE}`]) {
    await open(`#/${view}`);
    await page.getByRole("heading", { level: 1, name: view === "backups" ? "Backups" : TABLE }).waitFor();
    for (const name of ["Restore a time", "Restore before"]) await page.getByRole("button", { name }).waitFor();
    await assertReadable();
  }
  await press(/^Restore a time/);
  await see("Time to restore");
  await assertReadable();
}

async function readsWhyATableHasNoFigures() {
  await page.route("**/DescribeTable", (route) => route.fulfill({ status: 503, json: { error: { reason: "NO_QUORUM", message: "no majority answers" } } }));
  await open("#/tables");
  await see("No majority answers.");
  await assertReadable();
}

run(
  [
    opensTheConsole,
    readsWhatTheOverviewsFiguresMean,
    readsWholeKeysInTop,
    readsWholeItems,
    readsWhereValuesDiffer,
    readsWhichTimesTheHistoryHas,
    readsTheStreamInUtc,
    reachesEveryButton,
    readsWhyATableHasNoFigures,
    seesNoRefusedRequestAsFailed,
  ],
  (opened) => (page = opened),
);
