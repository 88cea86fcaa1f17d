#!/usr/bin/env python3
"""Starts `minidynamo local` with template.yaml, and gives handler.py an address. Arguments go to `local`."""

import json
import os
import signal
import sys
import threading
import traceback
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from handler import handle


class Invocation(BaseHTTPRequestHandler):
    """Passes an event to the handler, and answers as Lambda does."""

    def do_POST(self) -> None:
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response_only(200)
        try:
            handle(event, None)
            body = b"null"
        except Exception as error:
            traceback.print_exc()
            self.send_header("X-Amz-Function-Error", "Unhandled")
            body = json.dumps({"errorType": type(error).__name__, "errorMessage": str(error)}).encode()
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def main() -> None:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Invocation)
    # This process becomes the database. Its child serves the handler until the pipe between them closes.
    reader, writer = os.pipe()
    if os.fork() == 0:
        os.close(writer)
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        os.read(reader, 1)
        return
    os.set_inheritable(writer, True)
    template = str(Path(__file__).with_name("template.yaml"))
    function = f"Kitchen=http://127.0.0.1:{server.server_port}"
    command = ["minidynamo", "local", "-inMemory", "--seed", template, "--function", function, *sys.argv[1:]]
    try:
        os.execvp(command[0], command)
    except FileNotFoundError:
        sys.exit("minidynamo is not installed: put its folder in PATH")


if __name__ == "__main__":
    main()
