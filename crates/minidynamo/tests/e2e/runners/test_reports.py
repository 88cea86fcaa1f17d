"""A failed test says what the server did to it, and its command repeats that."""

import json
import os
import re
import shutil
import sys
from pathlib import Path

import pytest

# The variables override the last two.
OPTIONS = {"seed": "seed.json", "rough": 1, "roughEffects": ["stale", "fail"]}
JEST = {"setupFiles": ["minidynamo/jest"], "globals": {"minidynamo": OPTIONS}, "transform": {}, "testTimeout": 60000}
VITEST = f"""import minidynamo from "minidynamo/vitest";
const test = {{ globals: true, pool: "threads", testTimeout: 60000, hookTimeout: 60000 }};
export default {{ plugins: [minidynamo({json.dumps(OPTIONS)})], test }};"""
PYTEST = "[pytest]\nminidynamo_seed = seed.json\nminidynamo_rough = 1\nminidynamo_rough_effects = stale, fail"


@pytest.fixture
def fail_twice(run, monkeypatch):
    """Runs the failing tests, and then the command from the report of the cut. Returns both outputs."""
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)

    def fail_twice(command, name, config):
        config_name = command.split()[-1]
        folder = Path(f"../{config_name} fails")
        folder.mkdir()
        (folder / "node_modules").symlink_to(Path("node_modules").resolve())
        (folder / config_name).write_text(config)
        (folder / "package.json").write_text("{}")
        shutil.copy("seed.json", folder)
        shutil.copy(f"failing/cases{Path(name).suffix}", folder / name)
        shutil.copy("failing/concurrent.js", folder / "concurrent.test.js")
        env = {**os.environ, "MINIDYNAMO_ROUGH": "7", "MINIDYNAMO_ROUGH_EFFECTS": "short-page"}
        output = run(*command.split(), cwd=folder, env=env, code=1)
        print(output)
        cut, again = re.search(r"(rough 7: the Scan of users was cut .*)\s+Repeat it: (.*HOME.*)", output).groups()
        repeated = run("sh", "-c", again, cwd=folder, code=1)
        assert cut in repeated and again in repeated
        return output, repeated

    return fail_twice


@pytest.mark.parametrize("runner", ["jest", "vitest"])
def test_node_explains_tests_and_hooks_and_ends_their_pauses(fail_twice, runner):
    if runner == "jest":
        output, repeated = fail_twice("npx jest -i --noStackTrace --config own.json", "it's.test.js", json.dumps(JEST))
    else:
        output, repeated = fail_twice("npx vitest run --config own.mjs", "it's.test.js", VITEST)
    assert re.search(r"Tests.* 3 passed", output) and re.search(r"Tests:? +1 failed\W+6 skipped", repeated)
    assert output.count("Repeat it: ") >= 4 and not re.search("Repeat it: .*passes", output)
    assert "rough 7 did nothing to this test" in output and "in beforeAll, rough 7: the Scan" in output
    assert "did nothing to this file, which has concurrent tests" in output
    assert re.search(r"errors of this test:\s+the Scan of absent failed with \w+: Requested resource", output)
    assert re.search(r"this beforeAll:\s+rule \d+: .*GetItem", output)
    assert re.search(r"this afterAll:\s+rule \d+: .*DeleteItem", output)


def test_pytest_explains_tests_and_fixtures_and_ends_their_pauses(fail_twice):
    output, repeated = fail_twice("python -m pytest -n1 --tb=short -c own.ini", "test_it's.py", PYTEST)
    assert "2 failed, 3 passed" in output and "3 errors" in output and "collected 1 item" in repeated
    assert "minidynamo: rough 7, effects: short-page" in output
    assert output.count("Repeat it: ") == 4 and output.count("rough 7 did nothing to this test") == 1
    assert "errors of this test:\n  the GetItem of users failed with ValidationException: The provided key" in output
    assert output.count("in the fixture broken, rough 7: the Scan") == 2
    assert re.search(r"rule \d+: .*GetItem.*\nRepeat it: .*teardown", output)
