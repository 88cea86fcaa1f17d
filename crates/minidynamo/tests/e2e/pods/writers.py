"""Write new items through the Service all the time. Each write has one attempt, on a new connection."""

import itertools
import re
import shutil
import threading
import time
import uuid

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from kubelet import say
from machines import SITE

SERVICE, TABLE = "minidynamo-api.db.svc", "shop-orders"


def connect(session, authorities):
    client = session.client(
        "dynamodb",
        endpoint_url=f"https://{SERVICE}:8000",
        verify=str(authorities),
        config=Config(connect_timeout=10, read_timeout=30, retries={"total_max_attempts": 1}),
    )
    client.meta.events.register("before-send", lambda request, **_: request.headers.update(Connection="close"))
    return client


class Writers:
    def __init__(self, cluster, folder):
        self.cluster, self.folder, self.numbers = cluster, folder, itertools.count()
        self.confirmed, self.failures = [[], []], []
        self.use_key("shop.env")
        for writer in range(len(self.confirmed)):
            threading.Thread(target=self.write, args=[writer], daemon=True).start()

    def use_key(self, file):
        """Like a program's new pod, a client gets its own copy of ca.pem, which later changes don't reach."""
        authorities = shutil.copy(self.folder / "certs/cluster/ca.pem", SITE / f"ca-{uuid.uuid4()}.pem")
        variables = dict(re.findall(r"export (\w+)=(.*)", (self.folder / file).read_text()))
        session = boto3.Session(variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"], region_name="local")
        # Threads share no client, because urllib3 changes its TLS context for each new connection.
        self.client = connect(session, authorities)
        self.clients_of_writers = [connect(session, authorities) for _ in self.confirmed]

    def write(self, writer):
        for number in self.numbers:
            try:
                self.clients_of_writers[writer].put_item(TableName=TABLE, Item={"id": {"S": str(number)}})
                self.confirmed[writer].append(str(number))
            except (BotoCoreError, ClientError) as error:
                self.failures.append(error)
            # This leaves the processors to the cluster.
            time.sleep(0.25)

    def check(self, step, may_fail=False):
        """Each writer gets on, and the table has all confirmed writes."""
        goals = [(confirmed, len(confirmed) + 12) for confirmed in self.confirmed]
        self.cluster.until(lambda: all(len(confirmed) >= goal for confirmed, goal in goals), f"writes: {step}")
        failures, self.failures = self.failures, []
        assert may_fail or not failures, failures
        confirmed = set(itertools.chain(*self.confirmed))
        pages = self.client.get_paginator("scan").paginate(TableName=TABLE, ConsistentRead=True)
        lost = confirmed - {item["id"]["S"] for page in pages for item in page["Items"]}
        assert not lost, f"confirmed writes are lost: {sorted(lost)}"
        say(f"{step}: all {len(confirmed)} confirmed writes are there, {len(failures)} failed")
