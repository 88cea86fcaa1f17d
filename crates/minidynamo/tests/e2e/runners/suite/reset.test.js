// The reset for each test, and functions in the test's process, under jest and under vitest.
const http = require("node:http");
const { Socket } = require("node:net");
const { server } = require("minidynamo");
const { db, ids, put } = require("./db.js");

const runner = globalThis.vi ?? jest;

/** A test that finds these orders with their tickets, and leaves a mess. */
function finds(expected) {
  test(`finds ${expected}`, async () => {
    expect([await server.calls(), await ids(), await ids("tickets")]).toEqual([[], expected, expected]);
    server.handle("Kitchen", () => {});
    await put("mess");
    await server.hold("triggers");
    await server.fault({ effect: "fail", times: 0 });
  });
}

beforeAll(() => put("a"));

describe("a block that comes before any test", () => {
  beforeAll(() => put("b"));
  describe("without hooks", () => {
    finds("a b");
    describe("inner", () => {
      beforeAll(() => put("c"));
      finds("a b c");
    });
  });
  finds("a b");
});

describe("its sibling", () => {
  beforeAll(() => put("d"));
  finds("a d");
});

finds("a");

describe("with fake timers and a mocked network", () => {
  const refuse = () => {
    throw new Error("mocked");
  };
  beforeAll(() => {
    runner.useFakeTimers();
    runner.spyOn(globalThis, "fetch").mockImplementation(refuse);
    runner.spyOn(Socket.prototype, "connect").mockImplementation(refuse);
    runner.spyOn(http, "request").mockImplementation(refuse);
  });
  afterAll(() => {
    runner.useRealTimers();
    runner.restoreAllMocks();
  });
  test("the controls work", async () => expect(await server.environment("Kitchen")).toEqual({ TICKETS: "tickets" }));
});

test("a handler with a callback gets Lambda's context", async () => {
  let given;
  server.handle("Kitchen", (event, context, callback) => {
    console.log("the handler's output");
    setTimeout(() => callback(null, (given = context)));
  });
  await put("b");
  await server.settle(60);
  expect(given.functionName).toBe("Kitchen");
  expect(given.getRemainingTimeInMillis()).toBeLessThanOrEqual(30_000);
});

test("a partial failure repeats the rest of the batch", async () => {
  const lambda = `${server.endpoint}/2015-03-31/event-source-mappings/`;
  const [{ UUID }] = (await (await fetch(lambda)).json()).EventSourceMappings;
  const body = JSON.stringify({ FunctionResponseTypes: ["ReportBatchItemFailures"] });
  expect((await fetch(lambda + UUID, { method: "PUT", body })).status).toBe(202);
  await server.hold("triggers");
  const seen = [];
  const repeated = new Promise((resolve) =>
    server.handle("Kitchen", async ({ Records }) => {
      const failed = Records.filter((it) => it.dynamodb.Keys.id.S === "c" && !seen.includes("c"));
      seen.push(...Records.map((it) => it.dynamodb.Keys.id.S));
      if (seen.length > 2) resolve();
      return { batchItemFailures: failed.map((it) => ({ itemIdentifier: it.dynamodb.SequenceNumber })) };
    }),
  );
  for (const id of "bc") await put(id);
  await server.release("triggers");
  await repeated;
  expect(seen).toEqual(["b", "c", "c"]);
});

describe("a call that is under way", () => {
  test("outlasts its test", async () => {
    const isCalled = new Promise((resolve) =>
      server.handle("Kitchen", async () => {
        resolve();
        for (let round = 0; round < 20; round++) await put("late", "tickets");
      }),
    );
    await put("b");
    await isCalled;
  });
  finds("a");
});

test("the server shows its process and its log", async () => {
  process.kill(server.pid, "SIGHUP");
  while (!server.log.includes("SIGHUP")) await db("ListTables");
});

afterAll(async () => {
  await server.reset();
  await put("last");
  await server.settle(60);
  expect(await ids("tickets")).toBe("last");
});
