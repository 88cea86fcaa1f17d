"""A list of tasks with three usual bugs. Its tests pass on an emulator, and it fails in production.

`minidynamo local --rough SEED` makes the tests find all three. tasks_mended.py has the corrections.
"""

from typing import Any

# A `Table` of boto3, which has no types.
Table = Any


def add(table: Table, project: str, titles: list[str]) -> None:
    """Adds up to 25 tasks."""
    puts = [{"PutRequest": {"Item": {"project": project, "title": title}}} for title in titles]
    # Bug: DynamoDB may write only some, and return the others as UnprocessedItems.
    table.meta.client.batch_write_item(RequestItems={table.name: puts})


def titles_in(table: Table, project: str) -> list[str]:
    """Returns all tasks of a project."""
    # Bug: this is only the first page. Its LastEvaluatedKey leads to the next one.
    page = table.query(
        KeyConditionExpression="#project = :project",
        ExpressionAttributeNames={"#project": "project"},
        ExpressionAttributeValues={":project": project},
        ConsistentRead=True,
    )
    return [task["title"] for task in page["Items"]]


def assign(table: Table, project: str, title: str, person: str) -> set[str]:
    """Gives a task to a person. Returns that person's tasks, with the new one."""
    table.put_item(Item={"project": project, "title": title, "person": person})
    pages = table.meta.client.get_paginator("query").paginate(
        TableName=table.name,
        IndexName="by-person",
        KeyConditionExpression="person = :person",
        ExpressionAttributeValues={":person": person},
    )
    # Bug: a global index follows its table a moment later, so it may lack the new task.
    return {task["title"] for page in pages for task in page["Items"]}
