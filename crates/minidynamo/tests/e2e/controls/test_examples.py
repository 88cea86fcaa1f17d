"""The programs of `examples/` under `--rough`. Each seed costs several processes, so scripts/soak has more seeds."""

import os
import re
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor

from servers import NODE_MODULES, ROOT, run

EXAMPLES = ROOT / "examples"
PYTEST = [sys.executable, "-m", "pytest", "-q", "--tb=no", "-p", "no:cacheprovider", EXAMPLES / "rough"]


def pytest_generate_tests(metafunc):
    if "rough_seed" in metafunc.fixturenames:
        metafunc.parametrize("rough_seed", range(1, metafunc.config.getoption("seeds") + 1))


def variables(server):
    return {**os.environ, "AWS_ENDPOINT_URL_DYNAMODB": server.endpoint, "COLUMNS": "200"}


def test_the_shops_and_their_sales_are_right(start, rough_seed, tmp_path):
    env = variables(start("local", "-inMemory", f"--rough={rough_seed}"))
    # Node.js looks for libraries beside the program.
    (tmp_path / "node_modules").symlink_to(NODE_MODULES)
    python, node = [sys.executable, EXAMPLES / "shop.py"], ["node", shutil.copy(EXAMPLES / "shop.mjs", tmp_path)]

    def use(shop):
        return run(*shop, "--orders", "30", env=env)

    def demonstrate():
        # Both demonstrations sell the same tea, so they take turns.
        return [run(*shop, env=env) for shop in (python, node)]

    with ThreadPoolExecutor() as pool:
        demonstrations = pool.submit(demonstrate)
        for output in pool.map(use, [python, node]):
            assert "30 of 30 orders confirmed, 0 lost" in output
    for output in demonstrations.result():
        assert "\n3 tea: cancelled\n2 tea: shipped\nin stock: 8 tea, visits: 1\n" in output
    assert "64 pieces sold" in run(sys.executable, EXAMPLES / "sales.py", "--until", "64", env=env)


def test_the_bugs_of_the_example_do_not_show_on_a_kind_server(start):
    assert "3 passed" in run(*PYTEST, env=variables(start("local", "-inMemory")))


def test_the_bugs_of_the_example_show_as_in_the_manual_until_they_are_mended(start, rough_seed):
    env = variables(start("local", "-inMemory", f"--rough={rough_seed}", "--rough-effects=all"))
    failed = re.findall(r"^FAILED \S+::(\w+) - (?:AssertionError: )?assert", run(*PYTEST, code=1, env=env), re.M)
    shown = re.findall(r"^FAILED \S+::(\w+)", (ROOT / "docs/testing/rough.md").read_text(), re.M)
    assert failed == shown and len(failed) == 3
    assert "3 passed" in run(*PYTEST, "--mended", env=env)
