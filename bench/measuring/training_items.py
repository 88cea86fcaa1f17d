"""The items of bench/train. No benchmark measures them, so a gain in a benchmark is not that of a learned item."""

import base64
from random import Random

from .counts_shapes import SHAPES, Json, plain_text, words

VARIANTS = 509
NAME_LETTERS = "abcdefghijklmnopqrstuvwxyz_"


def scalar(random: Random) -> Json:
    """Each is in the form in which a response has it."""
    values: list[Json] = [
        words(random, random.randint(1, 4), NAME_LETTERS),
        {"S": random.randbytes(16).hex()},
        {"S": f"20{random.randint(20, 29)}-0{random.randint(1, 9)}-{random.randint(10, 28)}T08:15:00Z"},
        {"N": str(random.randrange(10 ** random.randint(1, 13)))},
        {"N": f"{random.randint(-999, 999)}.{random.randint(1, 9)}"},
        {"BOOL": random.random() < 0.5},
        {"NULL": True},
    ]
    return random.choices(values, weights=[8, 3, 2, 5, 2, 2, 1])[0]


def attributes(random: Random, count: int, depth: int) -> Json:
    names = ("a" + "".join(random.choices(NAME_LETTERS, k=random.randint(3, 18))) for _ in range(count))
    return {name: value(random, depth) for name in names}


def value(random: Random, depth: int) -> Json:
    """Most are short scalars. `depth` limits the nesting."""
    kinds = ["scalar", "shape", "map", "list", "numbers", "binaries"]
    match random.choices(kinds, weights=[80, 7, 6, 5, 1, 1])[0]:
        case "shape":
            return random.choice([*SHAPES.values()])(random, random.randint(1, 12))
        case "map" if depth > 0:
            return {"M": attributes(random, random.randrange(7), depth - 1)}
        case "list" if depth > 0:
            return {"L": [value(random, depth - 1) for _ in range(random.randrange(7))]}
        case "numbers":
            return {"NS": [str(it) for it in sorted(random.sample(range(100, 1000), 4))]}
        case "binaries":
            parts = sorted(random.randbytes(8) for _ in range(3))
            return {"BS": [base64.b64encode(it).decode() for it in parts]}
        case _:
            return scalar(random)


def content(random: Random) -> Json:
    """From a few dozen bytes to several KB. The rows' filters read `t`."""
    text_words = random.choices([2, 15, 80, 500], weights=[5, 8, 6, 1])[0]
    return attributes(random, random.randint(1, 20), depth=3) | {"t": plain_text(random, text_words)}


def contents() -> list[Json]:
    random = Random("training")
    return [content(random) for _ in range(VARIANTS)]
