// Writes and reads items with the SDK's default retries. The arguments are servers that have the table `orders`.
// The SDK has paginators, but no batch writer. So batches are repeated with the loop that AWS's manual asks for.

const assert = require("node:assert/strict");
const { setTimeout } = require("node:timers/promises");
const { DynamoDBClient } = require("@aws-sdk/client-dynamodb");
const { DynamoDBDocument, paginateQuery, paginateScan } = require("@aws-sdk/lib-dynamodb");

const keys = Array.from({ length: 50 }, (_, number) => ({ customer: "eve", number }));
const items = keys.map((key) => ({ ...key, dish: "rice" }));
const hasParts = (batch) => Object.keys(batch).length > 0;

async function read(pages) {
  const found = [];
  for await (const page of pages) found.push(...page.Items);
  return found;
}

async function check(endpoint) {
  const client = DynamoDBDocument.from(new DynamoDBClient({ endpoint }));
  for (const part of [items.slice(0, 25), items.slice(25)]) {
    let RequestItems = { orders: part.map((Item) => ({ PutRequest: { Item } })) };
    while (hasParts(RequestItems)) RequestItems = (await client.batchWrite({ RequestItems })).UnprocessedItems;
  }

  const found = [];
  let RequestItems = { orders: { Keys: keys, ConsistentRead: true } };
  while (hasParts(RequestItems)) {
    const answer = await client.batchGet({ RequestItems });
    found.push(...answer.Responses.orders);
    RequestItems = answer.UnprocessedKeys;
  }
  assert.deepEqual(found.sort((a, b) => a.number - b.number), items, endpoint);

  const eve = { TableName: "orders", ExpressionAttributeValues: { ":it": "eve" }, ConsistentRead: true };
  const query = paginateQuery({ client, pageSize: 20 }, { ...eve, KeyConditionExpression: "customer = :it" });
  assert.deepEqual(await read(query), items, endpoint);
  assert.deepEqual(await read(paginateScan({ client }, { ...eve, FilterExpression: "customer = :it" })), items, endpoint);

  const rice = { TableName: "orders", IndexName: "by-dish", ExpressionAttributeValues: { ":it": "rice" } };
  const deadline = Date.now() + 60_000;
  let indexed;
  do {
    await setTimeout(300);
    indexed = await read(paginateQuery({ client }, { ...rice, KeyConditionExpression: "dish = :it" }));
  } while (indexed.length < items.length && Date.now() < deadline);
  assert.deepEqual(indexed, items, endpoint);
}

Promise.all(process.argv.slice(2).map(check));
