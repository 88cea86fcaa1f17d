// The faults that the SDK for JavaScript treats in its own way. The argument is a server in the state of `seed/`.

const assert = require("node:assert/strict");
const sdk = require("@aws-sdk/client-dynamodb");

const endpoint = process.argv[2];
const once = new sdk.DynamoDB({ endpoint, maxAttempts: 1 });
const retrying = new sdk.DynamoDB({ endpoint });
const ada = { TableName: "users", Key: { id: { S: "ada" } } };
const addVisit = { ...ada, UpdateExpression: "ADD visits :one", ExpressionAttributeValues: { ":one": { N: "1" } } };

async function fault(rule) {
  const request = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(rule) };
  const answer = await fetch(`${endpoint}/_minidynamo/fault`, request);
  assert.equal(answer.status, 200, await answer.text());
}

async function errorAfter(rule) {
  await fault(rule);
  return once.updateItem(addVisit).then(() => assert.fail("the write succeeded"), (error) => error);
}

const visits = async () => Number((await once.getItem({ ...ada, ConsistentRead: true })).Item.visits.N);

async function main() {
  const { TableArn } = (await once.describeTable({ TableName: "users" })).Table;
  for (const [name, member] of [
    ["ProvisionedThroughputExceededException", "ThrottlingReasons"],
    ["RequestLimitExceeded", "ThrottlingReasons"],
    ["ThrottlingException", "throttlingReasons"],
  ]) {
    const error = await errorAfter({ effect: "throttle", error: name });
    assert.ok(error instanceof sdk[name], error);
    assert.match(error[member][0].reason, /^TableWrite\w+Exceeded$/);
    assert.equal(error[member][0].resource, TableArn);
  }
  assert.ok((await errorAfter({ effect: "fail" })) instanceof sdk.InternalServerError);
  assert.ok((await errorAfter({ effect: "conflict" })) instanceof sdk.TransactionConflictException);
  assert.equal(await visits(), 0);

  await fault({ effect: "lose-answer", close: true });
  assert.equal((await retrying.updateItem(addVisit)).$metadata.attempts, 2);
  assert.equal(await visits(), 2);
  await fault({ effect: "lose-answer", close: true });
  assert.equal((await retrying.transactWriteItems({ TransactItems: [{ Update: addVisit }] })).$metadata.attempts, 2);
  assert.equal(await visits(), 3);
}

main();
