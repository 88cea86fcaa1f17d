"""The data of bench/vectors, and the right answers. The texts are embedded once, and kept in target/vectors."""

import gzip
import random
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import numpy as np
import onnxruntime
from huggingface_hub import hf_hub_download
from numpy.typing import NDArray
from tokenizers import Tokenizer

from .processes import report

CACHE = Path(__file__).resolve().parents[2] / "target/vectors"
MODEL = "Xenova/all-MiniLM-L6-v2"
QUERIES = 500
TEXTS = 100_000
NEAREST = 10
# Each filter is an attribute with so many values. Vector number i has the value i % values, and query i asks for it.
FILTERS = {"tenth": 10, "hundredth": 100, "rare": 10_000}


@dataclass(eq=False)
class Data:
    """The queries are not among the vectors. For the cosine, all have the length 1."""

    name: str
    distance: str
    vectors: NDArray[np.float32]
    queries: NDArray[np.float32]

    def __str__(self) -> str:
        return f"{self.name}, {len(self.vectors):,} x {self.dimensions}"

    @property
    def dimensions(self) -> int:
        return int(self.vectors.shape[1])


@cache
def nearest(data: Data, by: str | None) -> list[set[int]]:
    """For each query, the numbers of the nearest vectors that match the filter."""
    step = FILTERS[by] if by else 1
    squares = np.einsum("ij,ij->i", data.vectors, data.vectors)
    found = {}
    for value in range(min(step, len(data.queries))):
        numbers = np.arange(value, len(data.queries), step)
        for some in np.array_split(numbers, len(numbers) // 50 + 1):
            costs = squares[value::step] - 2 * data.queries[some] @ data.vectors[value::step].T
            for number, row in zip(some, costs, strict=True):
                # These costs have rounding errors, so they only choose candidates.
                count = min(3 * NEAREST, len(row))
                near = value + step * np.argpartition(row, count - 1)[:count]
                exact = np.linalg.norm(data.vectors[near].astype(np.float64) - data.queries[number], axis=1)
                found[number] = set(near[np.argsort(exact)[:NEAREST]].tolist())
    return [found[it] for it in range(len(data.queries))]


@cache
def fashion(most: int) -> Data:
    def images(name: str, count: int) -> NDArray[np.float32]:
        packed = Path(f"/usr/share/datasets/fashion-mnist/{name}-images-idx3-ubyte.gz").read_bytes()
        return np.frombuffer(gzip.decompress(packed), np.uint8, offset=16).reshape(-1, 784)[:count].astype(np.float32)

    return Data("fashion", "EUCLIDEAN", images("train", most), images("t10k", QUERIES))


@cache
def texts(most: int) -> Data:
    count, whole = min(most, TEXTS), CACHE / "glosses.npy"
    file = whole if count == TEXTS or whole.exists() else CACHE / f"glosses-{count}.npy"
    if not file.exists():
        np.save(CACHE / "unfinished.npy", embed_glosses(QUERIES + count))
        (CACHE / "unfinished.npy").rename(file)
    vectors = np.load(file)
    return Data("texts", "COSINE", vectors[QUERIES:][:most], vectors[:QUERIES])


def tenfold(data: Data) -> Data:
    """Ten copies of each vector, each with noise of half the vector's length."""
    generator, vectors = np.random.default_rng(1), np.tile(data.vectors, (10, 1))
    for copy in np.split(vectors, 10):
        copy += generator.standard_normal(copy.shape, np.float32) * (0.5 / data.dimensions**0.5)
        copy /= np.linalg.norm(copy, axis=1, keepdims=True)
    return Data("million", data.distance, vectors, data.queries[:200])


def embed_glosses(count: int) -> NDArray[np.float32]:
    """Definitions of words from WordNet, in random order."""
    report(f"embedding {count:,} texts once, which can take some minutes")
    files = (Path(f"/usr/share/wordnet/data.{it}").read_text() for it in ("noun", "verb", "adj", "adv"))
    lines = "".join(files).splitlines()
    glosses = sorted({line.split(" | ")[1].split(";")[0].strip() for line in lines if " | " in line})
    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json"))
    tokenizer.padding = None
    compiled = tokenizer.compile()
    tokens = [compiled.encode(it).ids for it in random.Random(1).sample(glosses, QUERIES + TEXTS)[:count]]
    onnxruntime.disable_telemetry_events()
    options = onnxruntime.SessionOptions()
    options.add_session_config_entry("session.intra_op.allow_spinning", "0")
    file = hf_hub_download(MODEL, "onnx/model_quantized.onnx")
    model = onnxruntime.InferenceSession(file, options, providers=["CPUExecutionProvider"])
    lengths = np.array([len(it) for it in tokens])
    vectors = np.empty((len(tokens), 384), np.float32)
    # Texts of one length need no padding.
    for length in np.unique(lengths):
        rows = np.flatnonzero(lengths == length)
        for batch in np.array_split(rows, len(rows) // 32 + 1):
            ids = np.array([tokens[it] for it in batch])
            inputs = {"input_ids": ids, "attention_mask": np.ones_like(ids), "token_type_ids": np.zeros_like(ids)}
            vectors[batch] = model.run(None, inputs)[0].mean(axis=1)
    return vectors / np.linalg.norm(vectors, axis=1, keepdims=True)
