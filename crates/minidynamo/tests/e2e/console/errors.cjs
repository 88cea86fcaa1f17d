// Makes mistakes in Chromium, and reads what the console says about them. import.cjs has created the table.
const assert = require("node:assert/strict");
const { url, minidynamo, dynamodb } = require("./commands.cjs");
const { click, fill, follow, see, run } = require("./user.cjs");

let page;

const key = (id) => ({ TableName: "goods", Key: { id: { S: id } } });

async function execute(statement) {
  await fill("Statement", statement);
  await click("Run");
}

async function aStatementSaysWhatItHasDone() {
  await page.goto(url);
  await follow("PartiQL");
  for (const [statement, expected] of [
    ["INSERT INTO goods VALUE {'id': 'p1'}", "The item is inserted."],
    ["UPDATE goods SET n = 1 WHERE id = 'p1'", "The item is updated."],
    ["DELETE FROM goods WHERE id = 'nope'", "No item has this key now."],
    ["DELETE FROM goods WHERE id = 'nope' RETURNING ALL OLD *", "No item had this key."],
  ]) {
    await execute(statement);
    await see(expected);
  }
}

async function aMistakeGetsTheAdviceOfTheCommandLine() {
  for (const [statement, advice] of [
    ["SELECT * FROM pricse", "table `pricse` was not found"],
    ["UPDATE goods SET n = 1 WHERE id = 'nope'", "no item matches the WHERE"],
    ["INSERT INTO goods VALUE {'id': 'p1'}", "change it with UPDATE"],
    ["SELECT * FROM many-restored", 'write the name in double quotes: "many-restored"'],
    ['SELECT * FROM goods WHERE id = "p1"', "write 'p1' for a string"],
    ["SELEC * FROM goods", "a statement begins with SELECT"],
    ["SELECT COUNT(*) FROM goods", "there is no COUNT"],
  ]) {
    await execute(statement);
    await see(advice);
    const { stderr } = minidynamo("sql", statement);
    assert.ok(stderr.includes(advice), stderr);
  }
}

async function callsShowsMessagesAndKeepsAnOpenLine() {
  await dynamodb("UpdateItem", { ...key("p1"), UpdateExpression: "SET status = :s", ExpressionAttributeValues: { ":s": { S: "x" } } });
  await dynamodb("TransactWriteItems", { TransactItems: [{ Delete: key("p1") }, { ConditionCheck: { ...key("p2"), ConditionExpression: "attribute_exists(id)" } }] });
  await follow("Calls");
  const line = (operation) => page.locator("summary").filter({ hasText: operation });
  await line("TransactWriteItems").click();
  await see("Action 2: ConditionalCheckFailed. The conditional request failed");
  await line("UpdateItem").press("Enter");
  await see("reserved keyword: status");
  await Promise.all(Array.from({ length: 200 }, () => dynamodb("GetItem", key("p1"))));
  await line("GetItem").nth(199).waitFor();
  assert.ok(await line("UpdateItem").evaluate((it) => it.matches(":focus") && it.parentElement.open));
}

async function aRefusedListStopsLoading() {
  await follow("PartiQL");
  await page.route("**/controls/calls", (route) => route.fulfill({ status: 403, json: { error: { reason: "PERMISSION_DENIED", message: "it needs operator" } } }));
  await follow("Calls");
  await see("It needs operator");
  assert.equal(await page.getByText("Loading the calls").isVisible(), false);
}

run([aStatementSaysWhatItHasDone, aMistakeGetsTheAdviceOfTheCommandLine, callsShowsMessagesAndKeepsAnOpenLine, aRefusedListStopsLoading], (opened) => (page = opened));
