"""Searches all files of a directory for marks, also inside the compressed blocks of the store's tables.

A mark is a random string that only one feature writes. So its name says which feature has left it in a file.
"""

import base64
import hashlib
import os
import re
import struct
import sys
from dataclasses import dataclass
from pathlib import Path

from sites import ROOT, until

sys.path.append(str(ROOT / "target/lz4/python"))
import lz4.block  # noqa: E402

# A block's header in the crate lsm-tree: magic bytes, type, checksum, stored length, full length, its own checksum.
BLOCK_MAGIC = re.compile(b"LSM\x03")
BLOCK_HEADER = struct.Struct("<4sB16sIII")
DATA_BLOCK = 0
ZEROS = bytes(1 << 16)


class Marks(dict[str, bytes]):
    """The bytes to search for, by name."""

    def text(self, name, repeats=1):
        """The search ignores the text's start, because a block omits what a key shares with the one before."""
        text = base64.b32encode(hashlib.sha256(name.encode()).digest()).decode()
        start, mark = text[:6], text[6:22] * repeats
        self[name] = mark.encode()
        return start + mark

    def string(self, name, repeats=1):
        return {"S": self.text(name, repeats)}

    def vector(self, name):
        """An index stores these four numbers as floats of 32 bits."""
        parts = struct.unpack_from("<4H", hashlib.sha256(name.encode()).digest())
        numbers = [1 + it / 65536 for it in parts]
        self[name] = struct.pack("<4f", *numbers)
        return {"L": [{"N": repr(it)} for it in numbers]}

    def named(self, part):
        chosen = Marks({name: mark for name, mark in self.items() if part in name})
        assert chosen, part
        return chosen


@dataclass(frozen=True)
class Find:
    name: str
    file: Path
    is_compressed: bool
    surroundings: bytes

    def __str__(self):
        return f"{self.name}: {self.file}{', in a compressed block' * self.is_compressed}: {self.surroundings}"


def read_without_zeros(file):
    """Logs and reserves are mostly zeros. No mark or block has a whole piece of them."""
    with file.open("rb") as opened:
        return b"".join(it for it in iter(lambda: opened.read(len(ZEROS)), b"") if it != ZEROS)


def decompress_blocks(data):
    """Finds blocks by their magic bytes, so that it also reads a table that a kill has left unfinished."""
    for magic in BLOCK_MAGIC.finditer(data):
        start = magic.start() + BLOCK_HEADER.size
        if start > len(data):
            continue
        _, kind, _, stored, full, _ = BLOCK_HEADER.unpack_from(data, magic.start())
        is_plain = kind != DATA_BLOCK and stored == full
        if not is_plain and start + stored <= len(data):
            yield lz4.block.decompress(data[start : start + stored], uncompressed_size=full)


def files_in(directory):
    return {Path(folder, name) for folder, _, names in os.walk(directory) for name in names}


def read_all(directory):
    """None if files came or went meanwhile, because a mark could then have moved past the reader."""
    files = files_in(directory)
    try:
        contents = {it: read_without_zeros(it) for it in files}
    except FileNotFoundError:
        return None
    return contents if files_in(directory) == files else None


def search(directory, marks):
    finds = []
    for file, stored in until(lambda: read_all(directory), f"the files of {directory}").items():
        for is_compressed, data in (False, stored), (True, b"".join(decompress_blocks(stored))):
            for name, mark in marks.items():
                if (at := data.find(mark)) >= 0:
                    finds.append(Find(name, file, is_compressed, data[max(at - 48, 0) : at + 48]))
    return finds
