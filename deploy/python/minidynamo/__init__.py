"""Runs Mini-DynamoDB for tests.

with minidynamo.start(seed="seed.json") as server:
    dynamodb = boto3.resource("dynamodb", **server.config)
"""

from ._binary import StartError
from ._server import Config, Server, start

__all__ = ["Config", "Server", "StartError", "start"]
