"""Turns what the binary prints into entries: the keys of JSON, the headings of tables, and metrics."""

import json
import re
from collections.abc import Iterator

from .entries import SEPARATOR, Entry, Unknown

FIRST_HEADING = re.compile(r"[A-Z]{2,}( [A-Z]+)*( \(\w+\))?")


def key_paths(value: object, path: str = "") -> Iterator[str]:
    """Paths as in jq, such as `.nodes[].address`."""
    if isinstance(value, dict):
        for key, member in value.items():
            yield f"{path}.{key}"
            yield from key_paths(member, f"{path}.{key}")
    elif isinstance(value, list):
        for element in value:
            yield from key_paths(element, f"{path}[]")


def of_json(owner: str, text: str) -> set[Entry]:
    """Each line of the text is a document."""
    try:
        documents = [json.loads(line) for line in text.splitlines()]
    except ValueError:
        raise Unknown(f"`{owner}` prints something else than JSON: {text[:200]}") from None
    return {Entry("json", owner, path) for document in documents for path in key_paths(document)}


def of_tables(owner: str, text: str) -> set[Entry]:
    """A table begins with its headings. They are at least two spaces apart, and the first is in capitals."""
    found = set()
    for line in text.splitlines():
        cells = re.split(r" {2,}", line.strip())
        if len(cells) > 1 and FIRST_HEADING.fullmatch(cells[0]):
            found.add(Entry("columns", owner, SEPARATOR.join(cells)))
    return found


def of_metrics(text: str) -> set[Entry]:
    """A metric without a sample gets no entry, because its labels are unknown."""
    found = set()
    types = types_of_metrics(text)
    for line in text.splitlines():
        if not line or line.startswith("#"):
            continue
        name = re.split(r"[{ ]", line)[0]
        if name not in types:
            name = re.sub(r"_(bucket|sum|count)$", "", name)
        if name not in types:
            raise Unknown(f"this sample has no type: {line}")
        found.add(Entry("metric", name, types[name]))
        found |= {Entry("label", name, label) for label in re.findall(r'(\w+)="(?:[^"\\]|\\.)*"', line)}
    return found


def types_of_metrics(text: str) -> dict[str, str]:
    return dict(re.findall(r"^# TYPE (\w+) (\w+)$", text, re.MULTILINE))
