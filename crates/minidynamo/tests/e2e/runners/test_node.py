"""`start`, its types, and the set-ups for jest and vitest."""

import json
import os
import shutil
from pathlib import Path

import pytest

JEST, VITEST, TSC = (f"../node_modules/.bin/{name}" for name in ("jest", "vitest", "tsc"))
# Only one file can delete the table of a server.
OWN_SERVER = """
test("own server", async () => {
  expect([process.env.AWS_PROFILE, process.env.AWS_SESSION_TOKEN]).toEqual([undefined, undefined]);
  const headers = { "X-Amz-Target": "DynamoDB_20120810.DeleteTable", "Content-Type": "application/x-amz-json-1.0" };
  const request = { method: "POST", headers, body: '{"TableName": "users"}' };
  expect((await fetch(process.env.AWS_ENDPOINT_URL_DYNAMODB, request)).status).toBe(200);
  const count = () => require("node:child_process").execFileSync("ps", ["-Awwo", "args="], { encoding: "utf8" })
    .split("\\n").filter((line) => line.startsWith(`${process.cwd()}/node_modules/minidynamo-`)).length;
  expect(count()).toBeGreaterThan(0);
  while (count() > Number(process.env.WORKERS)) await new Promise((resolve) => setTimeout(resolve, 20));
}, 60000);
"""
# Runners start with the largest file. This one runs no hook that could stop its server.
SKIPPED = 'test.skip("skipped", () => {});' + "\n" * len(OWN_SERVER)
TYPED = """
import { start, type Options, type Server } from "minidynamo";
import minidynamo from "minidynamo/vitest";

const options: Options = { seed: ["a", "b"], port: 0 };
export const name: string = minidynamo(options).name;
export const key: Promise<string> = start(options).then((server: Server) => server.config.credentials.accessKeyId);
// @ts-expect-error
start({ port: "8000" });
"""


def test_start(run):
    os.mkfifo("endless")
    assert "passed" in run("node", "start.cjs")


def test_the_types_serve_esm_and_commonjs(run):
    files = ["typed.mts", "typed.cts"]
    for name in files:
        Path(name).write_text(TYPED)
    options = {"strict": True, "noEmit": True, "module": "node16", "lib": ["es2020"], "types": []}
    Path("typed.json").write_text(json.dumps({"files": files, "compilerOptions": options}))
    assert run(TSC, "--project", "typed.json") == ""


@pytest.mark.parametrize("command", [[JEST], [VITEST, "run"]], ids=["jest", "vitest"])
def test_the_example_ignores_a_real_account(run, account, command):
    assert "1 passed" in run(*command, "--testTimeout=60000")


@pytest.mark.parametrize(
    "command, workers",
    [
        (f"{JEST} --runInBand", 1),
        (f"{JEST} --maxWorkers=2 --workerIdleMemoryLimit=4GB", 2),  # The limit enforces workers.
        (f"{VITEST} run --no-file-parallelism --pool=threads", 1),
        (f"{VITEST} run --no-file-parallelism --pool=forks --no-isolate", 1),
    ],
)
def test_each_file_has_a_new_server_and_none_pile_up(run, account, request, command, workers):
    os.mkdir("suite")
    request.addfinalizer(lambda: shutil.rmtree("suite"))
    for number, code in enumerate([SKIPPED, OWN_SERVER, OWN_SERVER]):
        Path(f"suite/{number}.test.js").write_text(code)
    output = run(*command.split(), "suite/", env={**os.environ, "WORKERS": str(workers)})
    assert "2 passed" in output and "exit" not in output


def test_a_wrong_setup_runs_no_test(run, account):
    projects = [
        {"displayName": "seed", "setupFiles": ["minidynamo/jest"], "globals": {"minidynamo": {"seed": "absent.json"}}},
        {"displayName": "late", "setupFilesAfterEnv": ["minidynamo/jest"]},
    ]
    output = run(JEST, "--runInBand", "--config", json.dumps({"projects": projects}), code=1)
    assert "absent.json" in output and "list it in setupFiles" in output and "Tests:       0 total" in output
    Path("wrong.mjs").write_text("""import minidynamo from "minidynamo/vitest";
        export default { test: { projects: [
          { test: { name: "seed" }, plugins: [minidynamo({ seed: "absent.json" })] },
          { test: { name: "file", setupFiles: ["minidynamo/vitest"] } },
        ] } };""")
    output = run(VITEST, "run", "--config", "wrong.mjs", code=1)
    assert "absent.json" in output and "is a plugin" in output and "no tests" in output
