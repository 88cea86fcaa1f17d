"""Finds the keys of the binary's TOML files. Its error for an unknown key lists the known ones."""

import re

from .entries import Entry, Unknown
from .program import Program

UNKNOWN_KEY = "no_such_key"
# The sections of these have names that the user chooses.
NAMED_SECTIONS = ("functions",)
LISTS_OF_KEY_FILE = ("key", "role", "issuer")


def known_keys(program: Program, command: str, heading: str) -> list[str]:
    """The keys below this heading, in the file that is the last argument of `command`."""
    file = program.folder / "probe.toml"
    file.touch(mode=0o600)
    file.write_text(f"{heading}\n{UNKNOWN_KEY} = 1\n")
    error = program.run(f"{command} {file.name}").stderr
    _, _, expected = error.partition(f"unknown field `{UNKNOWN_KEY}`, expected")
    keys = re.findall(r"`(\w+)`", expected)
    if not keys:
        raise Unknown(f"`{command}` lists no keys below {heading or 'the top'}: {error.strip()}")
    return keys


def collect(program: Program) -> set[Entry]:
    found = set()
    command = "dev --print-config --config"
    for name in known_keys(program, command, ""):
        heading = f"[{name}.NAME]" if name in NAMED_SECTIONS else f"[{name}]"
        found |= {Entry("setting", heading, key) for key in known_keys(program, command, heading)}
    for heading in ["", *(f"[[{name}]]" for name in LISTS_OF_KEY_FILE)]:
        keys = known_keys(program, "key list --access-keys", heading)
        found |= {Entry("setting", f"keys.toml {heading}".strip(), key) for key in keys}
    return found
