"""Clients without a key or a certificate try every port of the machines."""

import socket
import ssl
import subprocess

from lab import CERTS, HOME, NAME, OWN_ADDRESS, SERVERS, TABLE, client, key_in, refusal, say
from machines import SITE

# The first bytes of a client. A server that admits it answers them.
HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
ZOOKEEPER_CONNECT = bytes.fromhex("0000002d" + "00" * 12 + "00001770" + "00" * 8 + "00000010" + "00" * 17)


def tls_context(certificate=None):
    context = ssl.create_default_context(cafile=CERTS / "ca.pem")
    context.set_alpn_protocols(["h2", "http/1.1"])
    if certificate:
        context.load_cert_chain(certificate)
    return context


def answer(address, port, greeting, context=None):
    """Returns the first bytes that a server answers, or none if it ends the connection. Silence is an error."""
    with socket.create_connection((address, port), timeout=15) as connection:
        try:
            if context:
                connection = context.wrap_socket(connection, server_hostname=address)
            with connection:
                connection.sendall(greeting)
                return connection.recv(1024)
        except ssl.SSLCertVerificationError:
            # That is our refusal, not the server's.
            raise
        except (ssl.SSLError, ConnectionError):
            return b""


def served_certificate(address, port):
    context = tls_context(CERTS / "zookeeper.pem")
    with context.wrap_socket(socket.create_connection((address, port)), server_hostname=address) as connection:
        return connection.getpeercert(binary_form=True)


def try_client_ports(server):
    """DynamoDB's protocol and gRPC admit every connection, and must refuse its requests."""
    address, (key_id, _) = server.address, key_in("shop.env")
    for stranger in (client(None, address), client((key_id, "wrong"), address), client(("any", "any"), address)):
        assert refusal(stranger.scan, TableName=TABLE)
        assert refusal(stranger.delete_table, TableName=TABLE)
    assert refusal(client(key_in("shop.env"), address, "http").scan, TableName=TABLE)

    secure = f"minidynamo --router https://{address}:7400 --ca-file {CERTS}/ca.pem"
    for command, admitted in (
        (f". {HOME}/shop.env; {secure}", True),
        (secure, False),
        (f"MINIDYNAMO_KEY={key_id}:wrong {secure}", False),
        (f"minidynamo --router http://{address}:7400 --timeout 500ms", False),
    ):
        done = subprocess.run(["bash", "-c", f"{command} list-tables"], capture_output=True, text=True)
        assert (done.returncode == 0, TABLE in done.stdout) == (admitted, admitted), done

    # Another user of the machine has no key, and can't read one.
    nobody = "cd /; setpriv --reuid nobody --regid nogroup --clear-groups"
    done = server.attempt(f"{nobody} minidynamo list-tables")
    assert done.returncode != 0 and "key" in done.stdout, done
    readable = server.run(f"{nobody} find /etc/minidynamo -type f -readable -printf '%f\\n'")
    assert server.attempt(f"{nobody} ls /var/lib/minidynamo-ansible").returncode != 0
    assert sorted(readable.split()) == ["ca.pem", "zoo.cfg"], readable


def try_member_port(server, port, foreign):
    """The data node and ZooKeeper must end a stranger's connection before they say anything."""
    greeting = HTTP2_PREFACE if port == 7500 else ZOOKEEPER_CONNECT
    for context in (tls_context(), tls_context(foreign)):
        assert answer(server.address, port, greeting, context) == b"", (server.address, port)
    plain = answer(server.address, port, greeting)
    tls_alert = plain.startswith(b"\x15\x03")
    assert not plain or tls_alert or b"TLS" in plain, (server.address, port, plain)
    # A member gets in, so the refusals were about the certificate.
    if port in (2281, 7500):
        assert answer(server.address, port, greeting, tls_context(CERTS / "zookeeper.pem")), (server.address, port)
    else:
        # These ports also check the caller's address. With TLS 1.2, the handshake shows the server's decision.
        handshake = f"openssl s_client -tls1_2 -connect {server.address}:{port}"
        server.run(f"{handshake} -cert /etc/minidynamo/zookeeper.pem")
        assert server.attempt(handshake).returncode != 0


def try_every_port(lab):
    say("trying every port")
    # A certificate for the same names, from another CA.
    lab.type(f"minidynamo certs create {SITE}/foreign --hosts {','.join(SERVERS)},{NAME},{OWN_ADDRESS}")
    for server in lab.servers:
        sockets = [line.split()[4].rsplit(":", 1) for line in server.run("ss -Hltun").splitlines()]
        local = {int(port) for host, port in sockets if host == "127.0.0.1"}
        public = {int(port) for host, port in sockets if host != "127.0.0.1"}
        # Only ZooKeeper's leader listens at 2888. The admin port has only health and metrics.
        assert (local, public - {2888}) == ({7400, 7480}, {22, 2281, 3888, 7400, 7500, 8000}), sockets
        try_client_ports(server)
        for port in public - {22, 7400, 8000}:
            try_member_port(server, port, SITE / "foreign/cluster/zookeeper.pem")
