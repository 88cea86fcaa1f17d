const { ids, put } = require("./db.js");

let second;
const secondHasWritten = new Promise((resolve) => (second = resolve));

test.concurrent("a concurrent test keeps its data", async () => {
  await put("first");
  await secondHasWritten;
  expect(await ids()).toBe("first second");
});

test.concurrent("while another one runs", async () => {
  await put("second");
  second();
});
