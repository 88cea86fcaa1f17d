// Checks modules of the console without their views. Each check takes a page of the console.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");

async function plainJsonLosesNothing(page, allTypes) {
  const items = [
    allTypes,
    { id: { B: "aGk=" } },
    { $B: { S: "a key" } },
    { id: { S: '\\"], {' }, m: { M: { $M: { M: { $SS: { L: [{ SS: [""] }, { B: "" }, { M: { N: { S: "1" } } }] } } } } } },
  ];
  const mistakes = [
    ['{"a": 1, "a": 2}', /Two members/],
    ['{"a": 1,}', /not JSON/],
    ['{"a": {"$SS": [1]}}', /wrong form/],
    ["[1]", /is an object/],
    [`{"a": ${"[".repeat(500)}${"]".repeat(500)}}`, /32 levels/],
  ];
  const [copies, errors, numbers] = await page.evaluate(async ([items, texts]) => {
    const { JSON_FORMS, parseItem, toText } = await import("/items/values.js");
    const outcomes = await Promise.allSettled(texts.map(async (text) => parseItem(text)));
    const copies = JSON.parse(items).map((item) => parseItem(JSON_FORMS.JSON(item)));
    return [JSON.stringify(copies), outcomes.map((it) => String(it.reason)), toText({ NS: ["+1", "-.5", "5.", "007", "0", "1E-130"] })];
  }, [JSON.stringify(items), mistakes.map(([text]) => text)]);
  assert.deepEqual(JSON.parse(copies), items);
  mistakes.forEach(([, expected], position) => assert.match(errors[position], expected));
  assert.equal(numbers, "[1, -0.5, 5, 7, 0, 1E-130]");
}

async function csvHasNoFormulas(page) {
  const cells = [
    [{ S: "=1+1" }, `"'=1+1"`],
    [{ S: "'+1" }, `"''+1"`],
    [{ S: " @a" }, `"' @a"`],
    [{ S: "a;+1\t-1\n=1" }, `"a;'+1\t'-1\n'=1"`],
    [{ S: 'a-b,"c"' }, '"a-b,""c"""'],
    [{ N: "-5" }, "-5"],
    [{ NS: ["-1", "2"] }, '"[-1, 2]"'],
  ];
  const items = cells.map(([value]) => ({ "=name": value }));
  const csv = await page.evaluate(async (items) => (await import("/items/download.js")).toCsv(items, []), items);
  assert.deepEqual(csv.split("\r\n"), [`\uFEFF"'=name (mixed)"`, ...cells.map(([, text]) => text), ""]);
}

async function streamsAreReadThroughSplitsWithinBounds(page) {
  const outcomes = await page.evaluate(async () => {
    const [{ StreamReader }, { Failure }] = await Promise.all([import("/tables/stream.js"), import("/api.js")]);
    // The shard "parent" ends after its pages. Every fourth call fails, and the clock runs backwards.
    const follow = async (pages) => {
      let calls = 0;
      const reader = new StreamReader("arn", async (operation, { ShardFilter, ShardId, ShardIteratorType, ShardIterator }) => {
        if (++calls % 4 === 1) throw new Failure("NO_QUORUM", "try again");
        if (operation === "DescribeStream") return { StreamDescription: { Shards: [{ ShardId: ShardFilter ? "child" : "parent" }] } };
        if (operation === "GetShardIterator") return { ShardIterator: [ShardId, ShardIteratorType === "LATEST" ? pages[ShardId].length : 0] };
        const [shard, position] = ShardIterator;
        if (pages[shard][position] === "trimmed") throw new Failure("INVALID_REQUEST", "TrimmedDataAccessException");
        const Records = (pages[shard][position] ?? []).map((id) => ({ id, dynamodb: { ApproximateCreationDateTime: 1000 - calls } }));
        return { Records, NextShardIterator: shard === "child" || position + 1 < pages.parent.length ? [shard, position + 1] : undefined };
      });
      for (let round = 0; round < 30; round++) await reader.read().catch(() => {});
      return [reader.entries.map((entry) => entry.record.id[0]).join(""), reader.hasSkipped];
    };
    return Promise.all([
      follow({ parent: [["a"], [], ["b"], ["c"]], child: [["d"]] }),
      follow({ parent: [["a"], "trimmed"], child: [["d"]] }),
      follow({ parent: Array(99).fill(Array(500).fill("a")), child: [["d"]] }),
      follow({ parent: [[..."abc"].map((letter) => letter.repeat(3e6))], child: [] }),
    ]);
  });
  assert.deepEqual(outcomes, [["abcd", false], ["ad", true], [`${"a".repeat(199)}d`, true], ["bc", false]]);
}

async function storageFiguresTellNothingFromZero(page) {
  const busy = {
    received_bytes: 100,
    written_bytes: 450,
    flushed_bytes: 40,
    flushed_plain_bytes: 60,
    compaction_backlog_bytes: 2048,
    recent_millis: 10_000,
    recent_written_bytes: 10 << 20,
    recent_cache_hits: 300,
    recent_cache_misses: 100,
    recent_disk_reads: 50,
    recent_disk_read_micros: 1250,
  };
  const started = Object.fromEntries(Object.keys(busy).map((name) => [name, 0]));
  const shown = await page.evaluate(async (nodes) => {
    const { STORAGE_FIGURES } = await import("/storage.js");
    return nodes.map((node) => STORAGE_FIGURES.map((figure) => figure.of(node)).join(", "));
  }, [busy, started]);
  assert.deepEqual(shown, ["1 MiB/s, 4.5 ×, 1.5 ×, 75 %, 5/s, 1.25 ms, 2 KiB", "–, –, –, –, –, –, 0 B"]);
}

async function aShellGetsTheWordsOfACommand(page) {
  const words = ["it's $HOME `x` \\ * ! ~", '"a b"', "é\n\u001b'", ""];
  const line = await page.evaluate(async (words) => (await import("/shell.js")).commandLine("undo", ["-table"], words), words);
  assert.doesNotMatch(line, /\p{Cc}/u);
  const printed = execFileSync("bash", ["-c", `minidynamo() { printf '%s|' "$@"; }; ${line}`], { encoding: "utf8" });
  assert.equal(printed, ["undo", ...words, "--", "-table", ""].join("|"));
}

async function anUndoKnowsWhichItemsWouldExpire(page) {
  const found = await page.evaluate(async () => {
    const { Row } = await import("/changes/row.js");
    const expires = (seconds, ...choice) => {
      const OldImage = { until: { N: String(Math.floor(Date.now() / 1000) + seconds) }, other: { N: "1" } };
      return new Row({}, { Keys: {}, OldImage, NewImage: {} }).expiresAtOnce(new Set(choice), "until");
    };
    return [expires(-60), expires(-60, "until"), expires(-60, "other"), expires(3600), expires(-1e9)];
  });
  assert.deepEqual(found, [true, true, false, false, false]);
}

async function anUndoLeavesDeletedItemsThatMayExpire(page) {
  const found = await page.evaluate(async () => {
    const { Row } = await import("/changes/row.js");
    const outcome = (seconds, attribute, NewImage) => {
      const row = new Row({}, { Keys: {}, OldImage: { until: { N: String(Math.floor(Date.now() / 1000) + seconds) } }, NewImage });
      row.outcome = "ready";
      row.leaveIfExpired(attribute);
      return row.outcome;
    };
    return [outcome(-60, "until"), outcome(-60), outcome(-60, ""), outcome(-60, "other"), outcome(3600), outcome(-60, "until", {})];
  });
  assert.deepEqual(found, ["expired", "expired", "ready", "ready", "ready", "ready"]);
}

async function anUndoNeverListsMorePathsThanARequestMay(page) {
  // Half of the limit in bytes, but a quarter in characters.
  const long = "ä".repeat(32_767);
  const map = (names, N) => ({ M: Object.fromEntries(names.map((name) => [name, { N }])) });
  for (const [name, members, isListed] of [["m", 4096, true], ["m", 4097, false], [long, 1, true], [long, 2, false]]) {
    const chosen = Array.from({ length: members }, (_, number) => `k${number}`);
    const whole = (N) => ({ [name]: map([...chosen, "good"], N), sold: { N } });
    const paths = chosen.map((member) => `"${name}".${member}`.replace('"m"', "m"));
    const patch = await page.evaluate(async (text) => {
      const { patchOf } = await import("/changes/differences.js");
      return JSON.stringify(patchOf(...JSON.parse(text)));
    }, JSON.stringify([whole("1"), whole("0"), paths]));
    const listed = { Paths: paths, ExpectedItem: whole("1"), Item: whole("0") };
    const unlisted = { ExpectedItem: { [name]: map(chosen, "1") }, Item: { [name]: map(chosen, "0") } };
    assert.deepEqual(JSON.parse(patch), isListed ? listed : unlisted);
  }
}

module.exports = {
  plainJsonLosesNothing,
  csvHasNoFormulas,
  streamsAreReadThroughSplitsWithinBounds,
  storageFiguresTellNothingFromZero,
  aShellGetsTheWordsOfACommand,
  anUndoKnowsWhichItemsWouldExpire,
  anUndoLeavesDeletedItemsThatMayExpire,
  anUndoNeverListsMorePathsThanARequestMay,
};
