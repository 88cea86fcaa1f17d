"""The requests of bench/train that bench/counts lacks: reads of a table beyond the caches, and richer expressions."""

from random import Random

from .counts_calls import ONE, PAGE_ITEMS, Call, Place, has, on_table, record, records
from .counts_shapes import Json
from .items import key

LARGE_PARTITIONS = 1200


def partition_keys(number: int) -> list[Json]:
    return [key(f"tenant#{number * 7919:x}", at) for at in range(PAGE_ITEMS)]


def large_records(partitions: int) -> list[Json]:
    return [it for number in range(partitions) for it in records(partition_keys(number))]


def cold_get(place: Place, partitions: int, **options: object) -> Call:
    """A tenth of them finds no item."""
    random = Random(repr(place))
    wanted = random.choice(partition_keys(random.randrange(partitions)))
    if random.random() < 0.1:
        return on_table(place, "GetItem", has(Item=None), Key=wanted | {"at": {"N": "-1"}}, **options)
    return on_table(place, "GetItem", has(Item=record(wanted)), Key=wanted, **options)


def range_query(place: Place, partitions: int) -> Call:
    random = Random(repr(place))
    first = random.randrange(PAGE_ITEMS)
    keys = partition_keys(random.randrange(partitions))[first:]
    is_forward = random.random() < 0.7
    limit = random.choice([1, 1, 5, 25])
    wanted = (keys if is_forward else keys[::-1])[:limit]
    return on_table(
        place, "Query", has(Items=records(wanted)),
        KeyConditionExpression="#id = :id AND #at BETWEEN :first AND :last",
        ExpressionAttributeNames={"#id": "id", "#at": "at"},
        ExpressionAttributeValues={":id": keys[0]["id"], ":first": keys[0]["at"], ":last": keys[-1]["at"]},
        ScanIndexForward=is_forward, Limit=limit, ConsistentRead=random.random() < 0.3, ReturnConsumedCapacity="TOTAL",
    )


def scan_of_a_segment(place: Place) -> Call:
    segment = Random(repr(place)).randrange(8)
    return on_table(place, "Scan", has(), Segment=segment, TotalSegments=8, Limit=150)


def rich_update(place: Place) -> Call:
    own = place.own_key(place.wave)
    item = record(own) | {"cart": {"M": {"lines": {"L": [ONE]}, "coupon": ONE}}, "labels": {"SS": ["new", "open"]}}
    write = on_table(
        place, "UpdateItem", lambda response: response.get("Attributes", {}).get("visits") == ONE, Key=own,
        UpdateExpression="SET cart.#l = list_append(cart.#l, :more), born = if_not_exists(born, :one), #s = :state "
        "REMOVE cart.coupon ADD visits :one DELETE labels :label",
        ConditionExpression="(size(cart.#l) < :ten OR NOT contains(labels, :state)) AND cart.#l[0] IN (:one, :ten)",
        ExpressionAttributeNames={"#l": "lines", "#s": "state"},
        ExpressionAttributeValues={
            ":one": ONE, ":ten": {"N": "10"}, ":more": {"L": [ONE]}, ":state": {"S": "paid"}, ":label": {"SS": ["new"]},
        },
        ReturnValues="UPDATED_NEW", ReturnConsumedCapacity="INDEXES",
    )
    return write._replace(needs=[item])
