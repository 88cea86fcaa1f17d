"""Installs the npm package and the wheel into an empty project, and runs the cases beside this file there.

The project also gets the examples of the manual. Unknown arguments go to pytest, such as `-k jest`.
"""

import argparse
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[4]


def install(packages: Path, project: Path) -> Path:
    """Asks no registry. Returns the project's Python, which is not on PATH."""
    cpu = "x64" if platform.machine() == "x86_64" else "arm64"
    [main] = packages.glob("minidynamo-[0-9]*.tgz")
    [binary] = packages.glob(f"minidynamo-{sys.platform}-{cpu}-*.tgz")
    (project / "package.json").write_text("{}")
    subprocess.run(["npm", "install", "--loglevel=error", "--no-audit", main, binary], cwd=project, check=True)
    # It fails if the package lists a dependency that no registry has.
    subprocess.run(["npm", "ci", "--loglevel=error", "--no-audit"], cwd=project, check=True)
    venv = project.parent / "venv"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", venv], check=True)
    pip = [sys.executable, "-m", "pip", "--python", venv / "bin/python", "--quiet", "--disable-pip-version-check"]
    subprocess.run([*pip, "install", "--no-index", "--find-links", packages, "minidynamo"], check=True)
    return venv / "bin/python"


def write_examples(project: Path) -> None:
    """The recipes are a second project beside the first, and the folder `suite` is a third."""
    set_up = (ROOT / "docs/testing/set-up.md").read_text()
    packages = (ROOT / "docs/reference/packages.md").read_text()
    recipes_text = (ROOT / "docs/testing/recipes.md").read_text()
    rough_text = (ROOT / "docs/testing/rough.md").read_text()
    recipes, suite = project.with_name("recipes"), project.with_name("suite")
    recipes.mkdir()
    (project / "suite").rename(suite)
    (project / "consumer.py").rename(recipes / "consumer.py")
    for folder, text in (project, set_up + packages), (recipes, recipes_text):
        for name, code in re.findall(r"```\w+\n(?:#|//) (\S+?)(?:, continued)?\n(.*?)```", text, re.S):
            with open(folder / name, "a") as file:
                file.write(code)
    [seed] = re.findall(r"```json\n(.*?)```", set_up, re.S)
    (project / "seed.json").write_text(seed)
    [rough] = re.findall(r"```sh\n(.* pytest .*\n)```", rough_text)
    [http] = re.findall(r"```sh\n(.*?)```", recipes_text, re.S)
    (recipes / "rough.sh").write_text(rough)
    (recipes / "http.sh").write_text(http)
    shutil.copy(recipes / "template.yaml", suite)
    for folder in recipes, suite:
        (folder / "node_modules").symlink_to(project / "node_modules")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("packages", type=Path, help="the output of scripts/release")
    parser.add_argument("--libraries", type=Path, default=ROOT / "target/runners", help="other runners and SDKs")
    arguments, for_pytest = parser.parse_known_args()
    libraries = arguments.libraries.resolve()
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary).resolve()
        # Without bytecode, each run of pytest would compile its plugins again.
        unwanted = "AWS_", "MINIDYNAMO_", "PYTHONDONTWRITEBYTECODE"
        for name in {name for name in os.environ if name.startswith(unwanted)} - {"MINIDYNAMO_NO_SKIPS"}:
            del os.environ[name]
        os.environ.update(
            AWS_ACCESS_KEY_ID="dummy",
            AWS_SECRET_ACCESS_KEY="dummy",
            AWS_EC2_METADATA_DISABLED="true",
            NO_COLOR="1",
            PYTHONPATH=f"{libraries / 'python'}{os.pathsep}{ROOT / 'scripts'}",
            TMPDIR=str(folder),
            npm_config_cache=str(folder / "npm"),
            npm_config_offline="true",
            npm_config_update_notifier="false",
        )
        project = folder / "my project"
        shutil.copytree(HERE, project)
        python = install(arguments.packages.resolve(), project)
        write_examples(project)
        (folder / "node_modules").symlink_to(libraries / "node_modules")
        pytest = [python, "-m", "pytest", "-q", "--tb=short", "-p", "testing.no_skips"]
        return subprocess.run([*pytest, *for_pytest], cwd=project).returncode


if __name__ == "__main__":
    sys.exit(main())
