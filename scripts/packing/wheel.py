"""The wheel: the module in deploy/python, and the binary as a script. deploy/pyproject.toml describes it."""

import base64
import hashlib
import re
import sys
import time
import tomllib
import zipfile
from pathlib import Path
from typing import Any

from .common import DEPLOY, LICENCES, NOTICES, Binary, Release, files_below, write, write_licences
from .elf import needed_glibc
from .targets import OLDEST_MACOS

# A ZIP file can't store a time before 1980.
EARLIEST_TIME = 315532800


def python_version(version: str) -> str:
    """Python writes 1.0.0-rc.1 as 1.0.0rc1."""
    parts = re.fullmatch(r"([\d.]+)(?:-(alpha|beta|rc|dev)\.?(\d*))?", version)
    if not parts:
        sys.exit(f"a wheel can't have the version {version}: use the form 1.0.0 or 1.0.0-rc.1")
    number, stage, count = parts.groups()
    stages = {"alpha": "a", "beta": "b", "rc": "rc", "dev": ".dev"}
    return f"{number}{stages[stage]}{count or 0}" if stage else number


def platform_tags(binary: Binary) -> list[str]:
    machine = binary.target.machine
    if binary.target.system == "darwin":
        return [f"macosx_{OLDEST_MACOS[0]}_{OLDEST_MACOS[1]}_{machine}"]
    if binary.target.is_static:
        return [f"musllinux_1_1_{machine}"]
    major, minor = needed_glibc(binary.path)
    # pip before 20.3 knows only this name.
    alias = [f"manylinux2014_{machine}"] if (major, minor) == (2, 17) else []
    return [f"manylinux_{major}_{minor}_{machine}", *alias]


def headers(fields: dict[str, list[str]]) -> str:
    return "".join(f"{name}: {value}\n" for name, values in fields.items() for value in values)


def write_metadata(folder: Path, version: str) -> None:
    project: dict[str, Any] = tomllib.loads((DEPLOY / "pyproject.toml").read_text())["project"]
    readme = project.pop("readme")
    fields = {
        "Metadata-Version": ["2.4"],
        "Name": [project.pop("name")],
        "Version": [version],
        "Summary": [project.pop("description")],
        "License-Expression": [project.pop("license")],
        "License-File": [*LICENCES, NOTICES],
        "Classifier": project.pop("classifiers"),
        "Requires-Python": [project.pop("requires-python")],
        "Requires-Dist": project.pop("dependencies", []),
        "Description-Content-Type": [readme["content-type"]],
    }
    write(folder / "METADATA", f"{headers(fields)}\n{readme['text']}")
    lines = []
    for group, entries in project.pop("entry-points", {}).items():
        lines += [f"[{group}]\n", *(f"{name} = {value}\n" for name, value in entries.items())]
    write(folder / "entry_points.txt", "".join(lines))
    if unknown := sorted(project.keys() - {"dynamic", "license-files"}):
        sys.exit(f"the wheel would lack `{unknown[0]}` of deploy/pyproject.toml: add it to scripts/packing/wheel.py")


def record_line(path: Path, tree: Path) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(path.read_bytes()).digest()).decode().rstrip("=")
    return f"{path.relative_to(tree)},sha256={digest},{path.stat().st_size}\n"


def build_wheel(release: Release, binary: Binary, work: Path) -> Path:
    version, platforms = python_version(release.version), platform_tags(binary)
    name, tree = f"minidynamo-{version}", work / "tree"
    for path in files_below(DEPLOY / "python/minidynamo"):
        if path.suffix in (".py", ".typed"):
            write(tree / path.relative_to(DEPLOY / "python"), path.read_bytes())
    write(tree / f"{name}.data/scripts/minidynamo", binary.path.read_bytes(), 0o755)

    info = tree / f"{name}.dist-info"
    write_metadata(info, version)
    write_licences(info / "licenses")
    write(info / "licenses" / NOTICES, binary.notices)
    fields = {"Wheel-Version": ["1.0"], "Generator": ["minidynamo"], "Root-Is-Purelib": ["false"]}
    write(info / "WHEEL", headers(fields | {"Tag": [f"py3-none-{platform}" for platform in platforms]}))
    write(info / "RECORD", "".join(record_line(path, tree) for path in files_below(tree)) + f"{info.name}/RECORD,,\n")

    wheel = work / f"{name}-py3-none-{'.'.join(platforms)}.whl"
    method = zipfile.ZIP_DEFLATED if release.compressed else zipfile.ZIP_STORED
    with zipfile.ZipFile(wheel, "w") as archive:
        for path in files_below(tree):
            entry = zipfile.ZipInfo(str(path.relative_to(tree)), time.gmtime(max(release.time, EARLIEST_TIME))[:6])
            entry.external_attr = path.stat().st_mode << 16
            archive.writestr(entry, path.read_bytes(), method)
    return wheel
