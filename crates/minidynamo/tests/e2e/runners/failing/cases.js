// Tests that fail on purpose, for test_reports.py. They have no reset, and the effect `short-page`.
const { server } = require("minidynamo");
const { db, put } = require("../suite/db.js");

const runner = globalThis.vi ?? jest;
const count = async () => (await db("Scan", { TableName: "users" })).Count;
const isPaused = async () => (await server.status()).paused;
const failWithRule = (operation) => async () => {
  await server.fault("fail", { operation });
  await db(operation, { TableName: "users", Key: { id: { S: "a" } } });
};
// The package watches the variable that this sets.
runner.setTimeout?.(59_000);
let endLateBlock, lateBlock;

beforeAll(async () => {
  await server.pause();
  for (const id of "abcdefgh") await put(id, "users");
});

describe("-a block", () => {
  test("it's $HOME (1+1)\n`cut`", async () => expect(await count()).toBe(9));
});

test("throws in a pause", async () => {
  runner.useFakeTimers();
  await server.pause();
  throw new Error("on purpose");
});

test("passes with an effect", async () => {
  runner.useRealTimers();
  if (runner.setTimeout) expect(globalThis[Symbol.for("TEST_TIMEOUT_SYMBOL")]).toBe(59_000);
  expect(await server.status()).toMatchObject({ paused: false, test: "it's.test.js > passes with an effect" });
  expect(await count()).toBeLessThan(9);
});

test("times out in a pause", () => {
  const end = new Promise((resolve) => (endLateBlock = resolve));
  return (lateBlock = server.paused(() => end));
}, 1);

test("passes although the late block ends", async () => {
  expect(await isPaused()).toBe(false);
  await server.paused(async () => {
    endLateBlock();
    await lateBlock;
    expect(await isPaused()).toBe(true);
  });
  expect(await isPaused()).toBe(false);
});

describe("a broken set-up", () => {
  beforeAll(failWithRule("GetItem"));
  test("never runs", () => {});
});

describe("a set-up with an effect", () => {
  beforeAll(async () => void (await count()));
  test("fails after its hooks", async () => {
    expect.assertions(1);
    await db("Scan", { TableName: "absent" }).catch(() => {});
  });
});

afterAll(failWithRule("DeleteItem"));
