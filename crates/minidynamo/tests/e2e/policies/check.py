"""Runs the recipes of docs/guides/policies.md against `dev` with TLS. The files and commands come from the page.

    check.py BINARY

A script stands in for `kubectl`, and a server on loopback for an issuer of OpenID Connect.
"""

import base64
import contextlib
import functools
import http.server
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
from datetime import UTC, datetime
from pathlib import Path

import boto3
from botocore.client import BaseClient
from botocore.config import Config
from botocore.exceptions import ClientError

sys.path.append(str(Path(__file__).resolve().parents[1]))
import waiting

BINARY = Path(sys.argv[1]).resolve()
PAGE = (Path(__file__).resolve().parents[5] / "docs/guides/policies.md").read_text()
FOLDER = Path("certs/cluster")
KEYS = FOLDER / "keys.toml"
KUBERNETES = "https://kubernetes.default.svc.cluster.local"
DENIED = "AccessDeniedException"
# How many seconds the test waits for anything. Only a test that fails uses them up.
TIMEOUT = 60
until = functools.partial(waiting.until, seconds=TIMEOUT, pause=0.05)


def blocks(heading, language):
    section = PAGE.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(rf"^```{language}\n(.*?)^```", section, re.DOTALL | re.MULTILINE)


def shell(script, check=True):
    done = subprocess.run(["sh", "-ec", script], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode == 0 or not check, f"{script}: {done.stdout}"
    return done.stdout


def error_of(call, **request):
    """The code and the message of the call's error, or None."""
    try:
        call(**request)
    except ClientError as error:
        return error.response["Error"]["Code"], error.response["Error"]["Message"]
    return None


def refused(code, call, **request):
    """The message of a call that must fail with this code."""
    error = error_of(call, **request)
    assert error and error[0] == code, f"{request}: {error}"
    return error[1]


def variables_of(key_id):
    key = next(key for key in tomllib.loads(KEYS.read_text())["key"] if key["id"] == key_id)
    return {"AWS_ACCESS_KEY_ID": key_id, "AWS_SECRET_ACCESS_KEY": key["secret"]}


@functools.cache
def client(key_id):
    return boto3.Session(*variables_of(key_id).values()).resource("dynamodb").meta.client


@contextlib.contextmanager
def environment(variables):
    os.environ.update(variables)
    try:
        yield
    finally:
        for name in variables:
            del os.environ[name]


def audited(**fields):
    def found():
        lines = Path("audit.log").read_text().split("\n")[:-1]
        return any(fields.items() <= json.loads(line).items() for line in lines)

    until(found, f"the audit log has {fields}")


def encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Signer:
    """An issuer's key of RSA."""

    def __init__(self, name):
        self.name = name
        shell(f"openssl genrsa -out {name}.pem 2048")
        modulus = shell(f"openssl rsa -in {name}.pem -noout -modulus").strip().removeprefix("Modulus=")
        key = {"kty": "RSA", "use": "sig", "alg": "RS256", "kid": name, "e": "AQAB"}
        self.key_set = {"keys": [{**key, "n": encoded(bytes.fromhex(modulus))}]}

    def token(self, **changes):
        now = int(time.time())
        claims = {"iss": KUBERNETES, "sub": "system:serviceaccount:prod:shop", "aud": ["minidynamo"]}
        claims |= {"iat": now, "nbf": now, "exp": now + 3600, **changes}
        signed = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": self.name}, claims))
        command = ["openssl", "dgst", "-sha256", "-sign", f"{self.name}.pem"]
        return f"{signed}.{encoded(subprocess.check_output(command, input=signed.encode()))}"


class Issuer(http.server.ThreadingHTTPServer):
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = json.dumps(self.server.documents[self.path]).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def __init__(self, signer):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        discovery = {"issuer": self.url, "jwks_uri": f"{self.url}/keys"}
        self.documents = {"/.well-known/openid-configuration": discovery, "/keys": signer.key_set}
        threading.Thread(target=self.serve_forever, daemon=True).start()


def set_up(signer):
    """Follows all recipes up to their first request."""
    Path("bin").mkdir()
    Path("bin/minidynamo").symlink_to(BINARY)
    Path("bin/kubectl").write_text(f"#!/bin/sh\necho '{json.dumps(signer.key_set)}'\n")
    Path("bin/kubectl").chmod(0o755)
    os.environ["PATH"] = f"{Path('bin').resolve()}:{os.environ['PATH']}"
    shell("minidynamo certs create certs --hosts localhost")
    for name, text in re.findall(r"as `([\w.-]+)`:\n\n```json\n(.*?)```", PAGE, re.DOTALL):
        (FOLDER / name).write_text(text)
    shell(blocks("Give a team its own tables", "sh")[0])
    for heading in ("A reader and a writer", "Tenants in one table", "Pods without secrets"):
        shell(blocks(heading, "sh")[0])
    secret, role = blocks("Tenants in one table", "toml")
    secret = secret.replace("YOUR SECRET", os.urandom(32).hex())
    KEYS.write_text("\n".join([secret, KEYS.read_text(), role, *blocks("Pods without secrets", "toml")]))


def create(db, table, *keys):
    db.create_table(
        TableName=table,
        KeySchema=[{"AttributeName": key, "KeyType": kind} for key, kind in zip(keys, ("HASH", "RANGE"), strict=False)],
        AttributeDefinitions=[{"AttributeName": key, "AttributeType": "S"} for key in keys],
        BillingMode="PAY_PER_REQUEST",
    )
    until(lambda: db.describe_table(TableName=table)["Table"]["TableStatus"] == "ACTIVE", f"{table} is active")


def a_reader_and_a_writer():
    reports, shop, item = client("reports"), client("shop"), {"id": "1"}
    create(client("operator"), "catalog", "id")
    create(shop, "shop-orders", "id")
    shop.put_item(TableName="shop-orders", Item=item)
    assert reports.scan(TableName="shop-orders", ConsistentRead=True)["Items"] == [item]
    shop.get_item(TableName="catalog", Key=item)
    refused(DENIED, shop.put_item, TableName="catalog", Item=item)
    refused(DENIED, reports.get_item, TableName="catalog", Key=item)
    message = refused(DENIED, reports.put_item, TableName="shop-orders", Item=item)
    assert [message + "\n"] == blocks("A reader and a writer", "text"), message
    message = refused(DENIED, shop.delete_table, TableName="shop-orders")
    assert message.endswith("table/shop-orders with an explicit deny in an identity-based policy"), message

    statement = re.search(r"It names `(.*?)`", PAGE)[1]
    verdict = shell(blocks("A reader and a writer", "sh")[1], check=False)
    assert statement in verdict, verdict
    audited(key="shop", operation="DeleteTable", outcome="denied", statement=statement)
    audited(key="shop", operation="CreateTable", outcome="ok", statement="writer.json, statement 1 (OwnTables)")


def a_team_with_its_own_tables() -> None:
    deploy, program = client("blog-deploy"), client("blog")
    create(deploy, "blog-posts", "id")
    program.put_item(TableName="blog-posts", Item={"id": "1"})
    refused(DENIED, program.delete_table, TableName="blog-posts")
    for db in (deploy, program):
        assert db.list_tables()["TableNames"] == ["blog-posts"]
        refused(DENIED, db.scan, TableName="shop-orders")


def tenants_in_one_table():
    create(client("operator"), "notes", "tenant", "id")
    recipe = {}
    with environment(variables_of("gateway")):
        exec(blocks("Tenants in one table", "python")[0], recipe)
        acme, other = recipe["notes_of"]("acme"), recipe["notes_of"]("other")
    key = {"tenant": "acme", "id": "1"}
    query = {"KeyConditionExpression": "tenant = :tenant", "ExpressionAttributeValues": {":tenant": "acme"}}
    assert acme.query(**query, ConsistentRead=True)["Items"] == [{**key, "text": "Hello"}]
    session = "arn:aws:sts::000000000000:assumed-role/tenant/other"
    message = refused(DENIED, other.query, **query)
    assert message.startswith(f"User: {session} is not authorized to perform: dynamodb:Query"), message
    audited(session=session, operation="Query", table="notes", outcome="denied")
    refused(DENIED, other.delete_item, Key=key)
    refused(DENIED, acme.scan)
    puts = [{"PutRequest": {"Item": {"tenant": tenant, "id": "2"}}} for tenant in ("other", "acme")]
    refused(DENIED, other.meta.client.batch_write_item, RequestItems={"notes": puts})
    refused(DENIED, client("gateway").get_item, TableName="notes", Key=key)
    assert client("operator").scan(TableName="notes", ConsistentRead=True)["Count"] == 1
    sts = boto3.Session(*variables_of("shop").values()).client("sts")
    refused("AccessDenied", sts.assume_role, RoleArn="arn:aws:iam::000000000000:role/tenant", RoleSessionName="acme")


def a_rate_for_each_tenant(server: subprocess.Popen[str], router: str) -> None:
    """With one write unit a second, a large item leaves its tenant in debt for minutes."""

    def program_of(tenant: str) -> BaseClient:
        sts = boto3.Session(*variables_of("gateway").values()).client("sts")
        role, tags = "arn:aws:iam::000000000000:role/tenant", [{"Key": "tenant", "Value": tenant}]
        key = sts.assume_role(RoleArn=role, RoleSessionName="job", Tags=tags)["Credentials"]
        session = boto3.Session(key["AccessKeyId"], key["SecretAccessKey"], key["SessionToken"])
        return session.client("dynamodb", config=Config(retries={"total_max_attempts": 1}))

    def put(db: BaseClient, tenant: str, size: int) -> tuple[str, str] | None:
        item = {"tenant": {"S": tenant}, "id": {"S": "large"}, "text": {"S": "x" * size}}
        return error_of(db.put_item, TableName="notes", Item=item)

    noisy = program_of("Noisy Ltd")
    KEYS.write_text(re.sub(r"tenant_write_units = \d+", "tenant_write_units = 1", KEYS.read_text()))
    server.send_signal(signal.SIGHUP)

    def has_the_new_limit() -> bool:
        # Each try is a new tenant, whose bucket holds 1 unit and not 100.
        tenant = os.urandom(4).hex()
        db = program_of(tenant)
        return put(db, tenant, 90_000) is None and put(db, tenant, 1) is not None

    until(has_the_new_limit, "the lower limit holds")
    assert put(noisy, "Noisy Ltd", 390_000) is None
    for db in (noisy, program_of("Noisy Ltd")):
        code, message = put(db, "Noisy Ltd", 1)
        assert code == "ThrottlingException" and 'the tenant "Noisy Ltd" of role/tenant' in message, message
    assert put(program_of("quiet"), "quiet", 1) is None

    def top_names_it() -> bool:
        put(noisy, "Noisy Ltd", 1)
        top = f"minidynamo top --limit 100 --certs {FOLDER} --router {router}"
        rows = json.loads(shell(f"{top} --output json"))["tenants"]
        is_listed = ("tenant", "Noisy Ltd") in [(row["role"], row["tenant"]) for row in rows]
        return is_listed and re.search(r"(?m)^Noisy Ltd +tenant ", shell(top)) is not None

    until(top_names_it, "top names the tenant")


def pod(token, endpoint):
    """A client with only the variables of the page's pod. It has used its token, or got its error."""
    Path("token").write_text(token)
    Path("ca.pem").write_text((FOLDER / "ca.pem").read_text())
    text = blocks("Pods without secrets", "yaml")[0].replace("https://db.example.com:8000", endpoint)
    variables = dict(re.findall(r'name: (AWS_\w+), value: "?(.*?)"?}', text.replace("/var/run/minidynamo/", "")))
    assert variables["AWS_ENDPOINT_URL_STS"] == variables["AWS_ENDPOINT_URL_DYNAMODB"] == endpoint, variables
    with environment(variables):
        db = boto3.Session().resource("dynamodb").meta.client
        return db, error_of(db.put_item, TableName="shop-orders", Item={"id": "from a pod"})


def pods_without_secrets(server, endpoint, signer):
    db, error = pod(signer.token(), endpoint)
    assert error is None, error
    assert "assumed-role/shop/" in refused(DENIED, db.put_item, TableName="catalog", Item={"id": "1"})
    stranger = Signer("stranger")
    for token, code in [
        (signer.token(sub="system:serviceaccount:test:shop"), "AccessDenied"),
        (signer.token(aud=["other"]), "InvalidIdentityToken"),
        (stranger.token(), "InvalidIdentityToken"),
    ]:
        _, error = pod(token, endpoint)
        assert error and error[0] == code, error

    audited(issuer=KUBERNETES, sub="system:serviceaccount:prod:shop", role="shop", operation="PutItem")
    audited(issuer=KUBERNETES, sub="system:serviceaccount:test:shop", role="shop", outcome="denied")

    # A wider trust keeps the running pod, and the page's Deny then stops it.
    trust, get = FOLDER / "shop-trust.json", {"TableName": "catalog", "Key": {"id": "1"}}
    trust.write_text(re.sub('("system:.*")', r'[\1, "jobs"]', trust.read_text()))
    server.send_signal(signal.SIGHUP)
    until(lambda: pod(signer.token(sub="jobs"), endpoint)[1] is None, "the wider trust holds")
    db.get_item(**get)
    policy, deny = json.loads((FOLDER / "writer.json").read_text()), json.loads(blocks("Revoking access", "json")[0])
    deny["Condition"]["DateLessThan"]["aws:TokenIssueTime"] = datetime.now(UTC).isoformat()
    (FOLDER / "writer.json").write_text(json.dumps({**policy, "Statement": [*policy["Statement"], deny]}))
    server.send_signal(signal.SIGHUP)
    until(lambda: error_of(db.get_item, **get), "older temporary keys stop")
    assert pod(signer.token(), endpoint)[1] is None

    # Another issuer, whose keys the router fetches. The temporary keys of the first one end with it.
    issuer = Issuer(stranger)
    trust.write_text(trust.read_text().replace(KUBERNETES.removeprefix("https://"), issuer.url.removeprefix("http://")))
    KEYS.write_text(re.sub(r"(?m)^keys = .*\n", "", KEYS.read_text()).replace(KUBERNETES, issuer.url))
    server.send_signal(signal.SIGHUP)
    until(lambda: pod(stranger.token(iss=issuer.url), endpoint)[1] is None, "the new issuer's token works")
    refused("UnrecognizedClientException", db.get_item, TableName="catalog", Key={"id": "1"})


def main():
    for name in [name for name in os.environ if name.startswith(("AWS_", "MINIDYNAMO_"))]:
        del os.environ[name]
    os.environ.update(AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull, no_proxy="*")
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    signer = Signer("kubernetes")
    set_up(signer)
    command = [BINARY, "dev", "--nodes=1", "--port=0", "--data-dir=data", f"--certs={FOLDER}", "--audit-log=audit.log"]
    variables = {**os.environ, "MINIDYNAMO_PARENT_PID": str(os.getpid())}
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=variables) as server:
        try:
            ready = server.stdout.readline()
            endpoint = f"https://localhost:{ready.rpartition(':')[2].strip()}"
            assert ready.startswith("ready"), ready
            # No client can reach AWS, whatever the page says.
            os.environ["AWS_ENDPOINT_URL"] = endpoint
            with environment({"AWS_CA_BUNDLE": str(FOLDER / "ca.pem"), "AWS_DEFAULT_REGION": "local"}):
                a_reader_and_a_writer()
                a_team_with_its_own_tables()
                tenants_in_one_table()
                a_rate_for_each_tenant(server, ready.split()[2])
            pods_without_secrets(server, endpoint, signer)
        finally:
            server.kill()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        main()
