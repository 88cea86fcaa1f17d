"""Runs Mini-DynamoDB for tests.

with minidynamo.start(seed="seed.json") as server:
    dynamodb = boto3.resource("dynamodb", **server.config)
"""

from ._binary import StartError
from ._controls import Call, Calls, Config, Connection, ControlError, connect
from ._server import Server, start

__all__ = ["Call", "Calls", "Config", "Connection", "ControlError", "Server", "StartError", "connect", "start"]
