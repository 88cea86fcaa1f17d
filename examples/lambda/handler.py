"""The function `Kitchen` of template.yaml: an ordinary Lambda handler."""

import sys
from typing import Any


def handle(event: dict[str, Any], _context: object) -> None:
    """Logs each new order. After an exception, the trigger sends the records again."""
    for record in event["Records"]:
        order = record["dynamodb"]["NewImage"]
        print(f"order {order['id']['S']}: cook {order['dish']['S']}", file=sys.stderr)
