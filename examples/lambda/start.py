#!/usr/bin/env python3
"""Starts `minidynamo local` with template.yaml, and gives handler.py an address. Arguments go to `local`."""

import argparse
import importlib
import json
import os
import signal
import sys
import threading
import traceback
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Invocation(BaseHTTPRequestHandler):
    """Passes an event to the handler, and answers as Lambda does."""

    def do_POST(self) -> None:
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response_only(200)
        try:
            # Not at the top: a client that the module creates must find the variables of `keep_from_aws`.
            importlib.import_module("handler").handle(event, None)
            body = b"null"
        except Exception as error:
            traceback.print_exc()
            self.send_header("X-Amz-Function-Error", "Unhandled")
            body = json.dumps({"errorType": type(error).__name__, "errorMessage": str(error)}).encode()
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def keep_from_aws() -> None:
    """Gives SDKs dummy keys, the database's address, and a dead address for all other services."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("-port", "--port", default="8000")
    port = parser.parse_known_args()[0].port
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    os.environ.update(
        AWS_ACCESS_KEY_ID="dummy",
        AWS_SECRET_ACCESS_KEY="dummy",
        AWS_REGION="us-east-1",
        AWS_DEFAULT_REGION="us-east-1",
        AWS_CONFIG_FILE=os.devnull,
        AWS_SHARED_CREDENTIALS_FILE=os.devnull,
        AWS_EC2_METADATA_DISABLED="true",
        AWS_ENDPOINT_URL="http://127.0.0.1:9",
        AWS_ENDPOINT_URL_DYNAMODB=f"http://127.0.0.1:{port}",
    )


def main() -> None:
    keep_from_aws()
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
