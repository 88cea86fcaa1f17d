"""Ordinary tests, which know nothing of pages, unprocessed items or the lag of an index."""

TITLES = ["buy", "cook", "eat", "wash"]


def test_all_tasks_are_added(tasks, table):
    tasks.add(table, "dinner", TITLES)
    for title in TITLES:
        assert "Item" in table.get_item(Key={"project": "dinner", "title": title}, ConsistentRead=True)


def test_all_tasks_are_listed(tasks, table):
    for title in TITLES:
        table.put_item(Item={"project": "dinner", "title": title})
    assert tasks.titles_in(table, "dinner") == TITLES


def test_a_person_sees_the_new_task(tasks, table):
    for title in TITLES:
        assert title in tasks.assign(table, "dinner", title, "ada")
