"""The shapes of items in bench/counts. A shape makes one attribute from any number of parts."""

import base64
import functools
import json
from collections.abc import Callable
from random import Random
from typing import Any

Json = dict[str, Any]
Shape = Callable[[Random, int], Json]

PLAIN_TEXT = "plain text"
SAMPLED_PARTS = 5000


def compact(value: object) -> str:
    """As the SDK for JavaScript writes it."""
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def words(random: Random, count: int, letters: str) -> Json:
    return {"S": " ".join("".join(random.choices(letters, k=random.randint(2, 9))) for _ in range(count))}


def plain_text(random: Random, parts: int) -> Json:
    return words(random, parts, "abcdefghijklmnopqrstuvwxyz")


def greek_text(random: Random, parts: int) -> Json:
    return words(random, parts, "αβγδεζηθικλμνξοπρστυφχψω")


def json_in_a_string(random: Random, parts: int) -> Json:
    events = [{"page": f"p{random.randrange(100, 1000)}", "by": "link"} for _ in range(parts)]
    return {"S": compact(events)}


def numbers(random: Random, parts: int) -> Json:
    def price() -> Json:
        # The last digit is not 0, so a response has the same text.
        return {"N": f"{random.randrange(1000)}.{random.randrange(10)}{random.randint(1, 9)}"}

    return {"L": [price() for _ in range(parts)]}


def small_maps(random: Random, parts: int) -> Json:
    def line() -> Json:
        part, count = f"p{random.randrange(100, 1000)}", str(random.randint(1, 99))
        return {"M": {"part": {"S": part}, "count": {"N": count}, "sent": {"BOOL": random.random() < 0.5}}}

    return {"L": [line() for _ in range(parts)]}


def binary(random: Random, parts: int) -> Json:
    return {"B": base64.b64encode(random.randbytes(3 * parts)).decode()}


def string_set(random: Random, parts: int) -> Json:
    # They are sorted, so a response has the same order.
    return {"SS": [f"user-{it}" for it in sorted(random.sample(range(10**9, 10**10), parts))]}


# Each of these has all sizes.
MAIN_SHAPES: dict[str, Shape] = {
    PLAIN_TEXT: plain_text,
    "JSON in a string": json_in_a_string,
    "numbers": numbers,
    "small maps": small_maps,
}
SHAPES = MAIN_SHAPES | {"Greek text": greek_text, "binary": binary, "a set of strings": string_set}


@functools.cache
def attribute(shape: str, json_bytes: int) -> Json:
    """A value whose JSON has about this size. It is the same in each run."""
    make = SHAPES[shape]
    part_bytes = len(compact(make(Random(0), SAMPLED_PARTS)).encode()) / SAMPLED_PARTS
    return make(Random(0), round(json_bytes / part_bytes))
