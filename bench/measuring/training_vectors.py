"""The vector searches of bench/train. An index of a few hundred vectors would take a simpler path than a real one."""

import math
from functools import partial
from random import Random

from .counts_shapes import Json
from .items import create, fill, key
from .processes import Cluster, wait_until
from .protocol import Connection

INDEX = "similar"
# Each distance function has its own table, with this many dimensions.
DIMENSIONS = {"COSINE": 200, "EUCLIDEAN": 96, "DOT_PRODUCT": 50}
VECTORS, SEARCHES, TOPICS = 4000, 300, 40
# One matches many items, and the other few.
CONDITIONS: list[Json] = [
    {"SearchConditionExpression": "topic >= :topic", "ExpressionAttributeValues": {":topic": {"N": "10"}}},
    {"SearchConditionExpression": "topic = :topic", "ExpressionAttributeValues": {":topic": {"N": "0"}}},
]


def vector(dimensions: int, number: int) -> list[Json]:
    """The vectors of a topic are near each other."""
    centre, own = Random(f"topic {number % TOPICS}"), Random(number)
    return [{"N": f"{centre.gauss(0, 1) + own.gauss(0, 0.7):.5f}"} for _ in range(dimensions)]


def document(dimensions: int, number: int) -> Json:
    content = {"topic": {"N": str(number % TOPICS)}, "meaning": {"L": vector(dimensions, number)}}
    return key(f"document-{number}") | content


def search(connection: Connection, table: str, wanted: list[Json], condition: Json) -> None:
    """The index follows its table a moment later."""
    request = {"TableName": table, "IndexName": INDEX, "SearchVector": wanted, "TopK": 7, **condition}
    wait_until(f"a result in {table}", lambda: connection.call("SearchVectors", **request)["SearchResults"])


def train_index(cluster: Cluster, function: str, share: float) -> None:
    table, dimensions = function.lower(), DIMENSIONS[function]
    index = {
        "IndexName": INDEX,
        "VectorAttribute": {"AttributeName": "meaning"},
        "Dimensions": dimensions,
        "DistanceFunction": function,
        "SearchSchema": [{"AttributeName": "topic", "SearchSchemaElementType": "INLINE_FILTER"}],
        "Projection": {"ProjectionType": "KEYS_ONLY"},
    }
    create(cluster.endpoints[0], table, 1, attributes={"topic": "N"}, VectorIndexes=[index])
    count = max(TOPICS, math.ceil(VECTORS * share))
    fill(cluster.endpoints, table, count, partial(document, dimensions))
    random = Random(function)
    with cluster.endpoints[0].connect() as connection:
        for number in range(count, count + math.ceil(SEARCHES * share)):
            search(connection, table, vector(dimensions, number), random.choice([{}, {}, *CONDITIONS]))
            connection.call("PutItem", TableName=table, Item=document(dimensions, number))


def run_all(cluster: Cluster, share: float) -> None:
    for function in DIMENSIONS:
        train_index(cluster, function, share)
