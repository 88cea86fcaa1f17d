"""tasks.py without its three bugs."""

from typing import Any

# A `Table` of boto3, which has no types.
Table = Any


def add(table: Table, project: str, titles: list[str]) -> None:
    """Adds tasks."""
    # The batch writer sends UnprocessedItems again.
    with table.batch_writer() as batch:
        for title in titles:
            batch.put_item(Item={"project": project, "title": title})


def titles_in(table: Table, project: str) -> list[str]:
    """Returns all tasks of a project."""
    # The paginator follows LastEvaluatedKey.
    pages = table.meta.client.get_paginator("query").paginate(
        TableName=table.name,
        KeyConditionExpression="#project = :project",
        ExpressionAttributeNames={"#project": "project"},
        ExpressionAttributeValues={":project": project},
        ConsistentRead=True,
    )
    return [task["title"] for page in pages for task in page["Items"]]


def assign(table: Table, project: str, title: str, person: str) -> set[str]:
    """Gives a task to a person. Returns that person's tasks, with the new one."""
    table.put_item(Item={"project": project, "title": title, "person": person})
    pages = table.meta.client.get_paginator("query").paginate(
        TableName=table.name,
        IndexName="by-person",
        KeyConditionExpression="person = :person",
        ExpressionAttributeValues={":person": person},
    )
    # The program knows its own write, so it does not need the index for that.
    return {title} | {task["title"] for page in pages for task in page["Items"]}
