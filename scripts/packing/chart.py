"""The Helm chart, from deploy/helm."""

import re
from pathlib import Path

from .common import DEPLOY, Release, files_below, write, write_licences, write_tar

SOURCES = DEPLOY / "helm"
# Anything else may be someone's own values, with secrets.
PARTS = ("Chart.yaml", "README.md", "templates", "values.schema.json", "values.yaml", "files")


def build_chart(release: Release, work: Path) -> Path:
    tree = work / "minidynamo"
    for path in files_below(SOURCES):
        if (name := path.relative_to(SOURCES)).parts[0] in PARTS:
            write(tree / name, path.read_bytes())
    chart = tree / "Chart.yaml"
    write(chart, re.sub(r"(?m)^(version|appVersion):.*", rf'\1: "{release.version}"', chart.read_text()))
    write_licences(tree)
    # The name that Helm would choose is that of the package for npm.
    return write_tar(release, tree, f"minidynamo-chart-{release.version}.tgz")
