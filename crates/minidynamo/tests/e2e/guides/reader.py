"""Follows a guide as its reader does."""

import os
import re
import textwrap
from contextlib import contextmanager
from pathlib import Path

from sites import ROOT, Shell

BLOCK = re.compile(r"^ *```(\w+)\n(.*?)^ *```$", re.DOTALL | re.MULTILINE)
FILE_NAME = re.compile(r"(?:#|--) (\w+\.\w+)\n")


class Reader:
    """Has a shell in the empty directory `work`, whose commands go to `dev`."""

    def __init__(self, page, dev, replacements=None):
        self.text = (ROOT / "docs/guides" / page).read_text()
        for old, new in (replacements or {}).items():
            assert old in self.text, f"{page} lacks {old}"
            self.text = self.text.replace(old, new)
        os.environ["MINIDYNAMO_ROUTER"] = dev.router
        self.directory, self.programs = Path("work"), set()
        self.directory.mkdir()
        self.shell = Shell()
        self.shell.run("cd work")

    @contextmanager
    def section(self, heading):
        """Saves each block that begins with a file's name in a comment. Gives the `sh` blocks, for the test to pop."""
        _, found, rest = self.text.partition(f"\n## {heading}\n")
        assert found, heading
        blocks = []
        for language, indented in BLOCK.findall(rest.partition("\n## ")[0]):
            code = textwrap.dedent(indented)
            if language == "sh":
                blocks.append(code)
            elif name := FILE_NAME.match(code):
                (self.directory / name[1]).write_text(code)
                self.programs.add(name[1])
        yield blocks
        assert not blocks, f"the test has left out {blocks}"

    def type(self, block):
        """Each command must succeed. An indented line continues the one before. Returns what they have printed."""
        return "".join(map(self.type_command, re.split(r"\n(?=\S)", block.strip())))

    def type_command(self, command):
        """Retries the conflicts of `bulk`, as the guides say."""
        printed = self.shell.run(command, codes=(0, 4))
        if self.shell.code == 0:
            return printed
        retry = re.search(r"`(minidynamo bulk --retry-conflicts \w+)", printed)
        assert retry, f"exit code 4: {command}"
        return printed + self.type_command(f"{retry[1]} --yes")

    def assert_no_file_is_left(self):
        left = {it.name for it in self.directory.iterdir()} - self.programs
        assert not left, left
