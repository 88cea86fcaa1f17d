"""The generator's client of TLS, against OpenSSL's server."""

import socket
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from measuring.cheap_tls import CheapTls


def test_a_server_makes_a_full_handshake_and_exchanges_data(tmp_path: Path) -> None:
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a -keyout key -out cert"
    subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    ours, theirs = socket.socketpair()
    ours.settimeout(60)

    def serve() -> None:
        with context.wrap_socket(theirs, server_side=True) as stream:
            assert not stream.session_reused
            for _ in range(2):
                stream.sendall(stream.recv(100).upper())

    with ThreadPoolExecutor() as threads, ours:
        server = threads.submit(serve)
        client = CheapTls(ours)
        for text in (b"first", b"second\0"):
            assert client.send(text) == len(text)
            assert client.recv(100) == text.upper()
        server.result()
        with pytest.raises(ConnectionError):
            client.recv(100)
