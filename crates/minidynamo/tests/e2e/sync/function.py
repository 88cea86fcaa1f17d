"""The function `ship` of the recipes' triggers."""

import json
import threading
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from sites import CLEANUP, HOST, PORTS, Change, until

TABLE = "orders"


class Function:
    """Compares the events that it gets with the writes to `TABLE`."""

    def __init__(self) -> None:
        self.expected: list[Change] = []
        # By site and `eventID`, because a trigger may repeat its own events.
        self.events: dict[tuple[str, str], Change] = {}
        events = self.events

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                for record in json.loads(self.rfile.read(int(self.headers["content-length"])))["Records"]:
                    change = record["dynamodb"]
                    value = change.get("NewImage", {}).get("value", {}).get("S")
                    events[self.path, record["eventID"]] = (TABLE, change["Keys"]["id"]["S"], value)
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        server = ThreadingHTTPServer((HOST, next(PORTS)), Handler)
        self.url = f"http://{HOST}:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        CLEANUP.callback(server.shutdown)

    def flags(self, site: str) -> list[str]:
        """The flags that give a site this function."""
        file = Path(f"{site}.toml")
        file.write_text(f'[functions.ship]\nurl = "{self.url}/{site}"\ntables = ["{TABLE}"]\n')
        return ["--config", str(file)]

    def expect(self, changes: list[Change]) -> None:
        self.expected += [it for it in changes if it[0] == TABLE]

    def assert_got_each_once(self) -> None:
        expected = Counter(self.expected)
        assert expected

        def got() -> Counter[Change]:
            return Counter(self.events.copy().values())

        until(lambda: got() >= expected, "an event for each write")
        assert got() == expected, f"doubled events: {got() - expected}"
