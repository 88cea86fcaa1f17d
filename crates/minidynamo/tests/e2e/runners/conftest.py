"""What the cases share. check.py runs them in a project that has the packages."""

import contextlib
import json
import os
import signal
import socket
import subprocess
import time
from pathlib import Path

import pytest

TIMEOUT = 120


@pytest.fixture(autouse=True)
def no_process_is_left():
    """Every case has a time limit, and fails if a server of this project outlives it."""
    signal.signal(signal.SIGALRM, lambda *_: pytest.fail("the case hangs"))
    signal.alarm(TIMEOUT)
    before = servers()
    yield
    signal.alarm(0)
    deadline = time.monotonic() + 15
    while (left := servers() - before) and time.monotonic() < deadline:
        time.sleep(0.02)
    for pid in left:
        os.kill(pid, signal.SIGKILL)
    assert not left


def servers():
    lines = subprocess.check_output(["ps", "-Awwo", "pid=,args="], text=True, errors="replace").splitlines()
    return {int(line.split()[0]) for line in lines if f"{Path.cwd().parent}/" in line and "minidynamo local" in line}


@pytest.fixture
def run():
    """Runs a command, checks its exit code, and returns all its output."""

    def run(*command, code=0, **options):
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)
        assert done.returncode == code, done.stdout
        return done.stdout

    return run


@pytest.fixture
def launch():
    """Starts a command in its own process group, and waits until it says that it is ready."""
    with contextlib.ExitStack() as cleanup:

        def launch(*command):
            pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
            process = cleanup.enter_context(subprocess.Popen(command, text=True, start_new_session=True, **pipes))
            cleanup.callback(process.kill)
            assert process.stdout.readline().startswith("ready"), process.stderr.read()
            return process

        yield launch


@pytest.fixture
def template(tmp_path):
    """A seed with the table `users`, and with a trigger that gets a warning, because its function has no address."""
    table, _ = json.JSONDecoder().raw_decode(Path("seed.json").read_text())
    table["StreamSpecification"] = {"StreamViewType": "KEYS_ONLY"}
    stream = {"Fn::GetAtt": ["Users", "StreamArn"]}
    trigger = {"EventSourceArn": stream, "FunctionName": "greet", "StartingPosition": "LATEST"}
    resources = {
        "Users": {"Type": "AWS::DynamoDB::Table", "Properties": table},
        "Greet": {"Type": "AWS::Lambda::EventSourceMapping", "Properties": trigger},
    }
    (tmp_path / "template.json").write_text(json.dumps({"Resources": resources}))
    return tmp_path / "template.json"


@pytest.fixture
def account(monkeypatch, tmp_path):
    """The settings of a user with an AWS account. A port that refuses connections stands for AWS."""
    with socket.socket() as aws:
        aws.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{aws.getsockname()[1]}"
        (tmp_path / "config").write_text("[profile work]\naws_access_key_id=work\naws_secret_access_key=work\n")
        for name, value in {
            "AWS_CONFIG_FILE": str(tmp_path / "config"),
            "AWS_PROFILE": "work",
            "AWS_SESSION_TOKEN": "work",
            "AWS_WEB_IDENTITY_TOKEN_FILE": "work",
            "AWS_ENDPOINT_URL": url,
            "AWS_ENDPOINT_URL_DYNAMODB": url,
            "AWS_USE_FIPS_ENDPOINT": "true",
            "MINIDYNAMO_CERTS": "certs-of-a-cluster",
        }.items():
            monkeypatch.setenv(name, value)
        yield
