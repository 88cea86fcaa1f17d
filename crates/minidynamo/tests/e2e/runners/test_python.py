"""`minidynamo.start` and the plugin for pytest."""

import os
import shutil
import sys
from datetime import datetime
from pathlib import Path

import boto3
import minidynamo
import pytest

PYTEST = [sys.executable, "-m", "pytest", "-q"]


def test_seeds_port_and_directory(tmp_path):
    second = tmp_path / "a, b.json"
    second.write_text(Path("seed.json").read_text().replace("users", "admins"))
    with minidynamo.start(seed=["seed.json", second], db_path=tmp_path / "db") as server:
        assert server.endpoint == f"http://127.0.0.1:{server.port}"
    with pytest.raises(ProcessLookupError):
        os.kill(server.pid, 0)
    server.stop()
    with minidynamo.start(db_path=tmp_path / "db", args=["--log-level", "trace"]) as server:
        assert boto3.client("dynamodb", **server.config).list_tables()["TableNames"] == ["admins", "users"]
    assert "INFO" in server.log
    assert Path(minidynamo.__file__).with_name("py.typed").exists()


def test_bad_input_gets_one_line(tmp_path):
    os.mkfifo(tmp_path / "endless")
    for options, kind, words in [
        ({"seed": "absent.json"}, minidynamo.StartError, "absent.json"),
        ({"seed": "count.py"}, minidynamo.StartError, "count.py"),
        ({"args": ["--help"]}, minidynamo.StartError, "ended with code 0"),
        ({"seed": tmp_path / "endless", "timeout": 0.001}, minidynamo.StartError, "not ready within"),
        ({"seed": {"TableName": "users"}}, ValueError, "seed must"),
        ({"port": 65536}, ValueError, "port must"),
        ({"db_path": ""}, ValueError, "db_path must"),
        ({"args": "-sharedDb"}, ValueError, "args must"),
        ({"timeout": 0}, ValueError, "timeout must"),
        ({"only_dynamodb": "yes"}, ValueError, "only_dynamodb must"),
        ({"rough": True}, ValueError, "rough must"),
        ({"rough_effects": [7]}, ValueError, "rough_effects must"),
        ({"rough": 7, "rough_effects": "explode"}, minidynamo.StartError, "always-possible"),
        ({"expiry": "off"}, ValueError, "expiry must"),
        ({"functions": {"Kitchen": "kitchen.py"}}, ValueError, "functions must"),
    ]:
        with pytest.raises(kind, match=rf"\Aminidynamo: .*{words}.*\Z"):
            minidynamo.start(**options)


def test_the_recipes_pass_also_with_rough_edges(run, account):
    assert "5 passed" in run(*PYTEST, cwd="../recipes")
    script = f'pytest() {{ "$0" -m pytest "$@"; }}\n{Path("../recipes/rough.sh").read_text()}'
    assert "1 passed" in run("bash", "-c", script, sys.executable, cwd="../recipes")


def test_the_recipe_finds_a_consumer_that_lists_once(run, account, monkeypatch):
    monkeypatch.setenv("LISTS_ONCE", "1")
    assert "assert False" in run(*PYTEST, "test_consumer.py", cwd="../recipes", code=1)


def test_each_test_has_a_reset_and_the_data_of_its_fixtures(run, account):
    output = run(*PYTEST, "-rP", cwd="../suite")
    assert "11 passed" in output and "the handler's output" in output and "settle has failed" not in output


def test_the_controls_and_the_recipe_for_http(run, monkeypatch, tmp_path):
    monkeypatch.setenv("MINIDYNAMO_ROUGH", "7")
    options = {"db_path": tmp_path, "controls": True, "expiry": "manual", "throttle": True}
    with minidynamo.start(seed="../recipes/template.yaml", **options) as server:
        command = run("ps", "-wwo", "args=", "-p", str(server.pid)).split()
        assert {"--rough=7", "--throttle", "--expiry=manual"} < set(command)
        # Nothing listens there.
        monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")
        monkeypatch.setenv("no_proxy", "")
        other = minidynamo.connect(server.endpoint)
        run("sh", "-e", "../recipes/http.sh", env=other.env)
        second = other.fault("delay", milliseconds=1)
        assert [(it["effect"], it["id"] == second) for it in other.faults(clear=True)] == [("fail", 0), ("delay", 1)]
        assert (other.faults(), other.calls(), other.calls().dropped, other.expire(datetime.now())) == ([], [], 0, 0)
        for refused, words in [
            (lambda: other.fault("explode"), "effect"),
            (lambda: other.reset("absent"), "absent"),
            (lambda: (server.stop(), other.settle()), "check that a server runs"),
        ]:
            with pytest.raises(minidynamo.ControlError, match=rf"\Aminidynamo: .*{words}.*\Z"):
                refused()
    with pytest.raises(ValueError, match="unknown function"):
        server.handle("Kitchen", print)
    with pytest.raises(ValueError, match="must be a URL"):
        minidynamo.connect("localhost:8000")


def test_a_pause_nests_survives_a_reset_and_ends_with_an_exception():
    with minidynamo.start(rough=7, rough_effects=["stale,fail", "no-fail"]) as server:
        assert (server.status()["roughEffects"], server.report(), server.calls(last=1)) == (["stale"], [], [])
        assert server.console_url.startswith("http://127.0.0.1:") and server.console_url != server.endpoint
        with pytest.raises(KeyError), server.paused():
            with server.paused():
                server.reset()
            assert server.status()["paused"]
            raise KeyError
        assert not server.status()["paused"]
        server.pause()
        with server.paused():
            pass
        assert server.status()["paused"]
        server.resume()
        assert not server.status()["paused"]


def test_each_worker_of_xdist_has_a_server_before_imports_and_resets_it(run, account, tmp_path):
    shutil.copy("seed.json", tmp_path / "own.json")
    (tmp_path / "pytest.ini").write_text("[pytest]\nminidynamo_seed = own.json\nminidynamo_reset = true")
    (tmp_path / "conftest.py").write_text("import boto3\ndb = boto3.client('dynamodb')")
    (tmp_path / "test_it.py").write_text("""
import pytest
from conftest import db
@pytest.mark.parametrize("round", [1, 2])
def test_it(minidynamo, round):
    assert db.meta.endpoint_url == minidynamo.endpoint
    db.delete_table(TableName="users")
""")
    assert "4 passed" in run(*PYTEST, "-n2", "--dist=each", tmp_path)


def test_a_fresh_server_changes_the_environment_for_one_test(run, account, tmp_path):
    (tmp_path / "test_it.py").write_text("""
import os, boto3, pytest
@pytest.mark.parametrize("round", [1, 2])
def test_fresh(minidynamo_fresh, round):
    assert boto3.Session().get_credentials().get_frozen_credentials()[:3] == ("any", "any", None)
    boto3.client("dynamodb").delete_table(TableName="users")
def test_other():
    assert os.environ["AWS_PROFILE"] == "work"
""")
    assert "3 passed" in run(*PYTEST, "-c", "pytest.ini", "-o", "minidynamo_autostart=false", tmp_path)


def test_only_dynamodb_hides_the_keys_and_warnings_fail_no_test(run, account, monkeypatch, template, tmp_path):
    monkeypatch.delenv("AWS_ENDPOINT_URL")
    options = ["seed = template.json", "autostart = true", "only_dynamodb = true"]
    (tmp_path / "pytest.ini").write_text("\nminidynamo_".join(["[pytest]", *options]))
    (tmp_path / "test_it.py").write_text("""
import os, boto3
db = boto3.client("dynamodb")
def test_old_client(minidynamo_fresh):
    db.list_tables()
def test_new_client(minidynamo_fresh):
    boto3.client("dynamodb").list_tables()
    assert "AWS_ENDPOINT_URL" not in {**os.environ, **minidynamo_fresh.env}
    assert boto3.Session().available_profiles == [] and boto3.Session().get_credentials().access_key == "any"
def test_both(minidynamo, minidynamo_fresh):
    db.list_tables()
""")
    output = run(*PYTEST, "-Werror::UserWarning", cwd=tmp_path)
    assert "3 passed" in output and output.count("does not isolate") == 1 and "greet" in output
    assert [name for name in ("old_client", "new_client", "both") if f"::test_{name}" in output] == ["old_client"]


def test_a_client_from_before_the_server_cannot_call_aws(run, account, tmp_path):
    """The proxy keeps the call on this machine, should the plugin let it pass."""
    (tmp_path / "test_it.py").write_text("""
import os, boto3, botocore.config
config = botocore.config.Config(proxies={"https": os.environ["AWS_ENDPOINT_URL"]}, retries={"max_attempts": 0},
                                ignore_configured_endpoint_urls=True)
db = boto3.client("dynamodb", region_name="us-east-1", config=config)
def test_it(minidynamo):
    db.list_tables()
""")
    env = {name: value for name, value in os.environ.items() if name.lower() != "no_proxy"}
    assert "tried to call DynamoDB at AWS" in run(*PYTEST, "--tb=line", cwd=tmp_path, code=1, env=env)


def test_a_call_for_another_service_says_why_it_is_here():
    with minidynamo.start() as server:
        for service, call in ("s3", "list_buckets"), ("sqs", "list_queues"), ("sns", "list_topics"):
            client = boto3.client(service, **server.config)
            with pytest.raises(client.exceptions.ClientError, match="AWS_ENDPOINT_URL is set"):
                getattr(client, call)()


def test_a_bad_seed_fails_only_tests_that_use_the_plugin(run, tmp_path):
    (tmp_path / "test_it.py").write_text("""
from os import environ
def test_with(minidynamo): pass
def test_without():
    assert (environ["AWS_ENDPOINT_URL"], environ["AWS_ACCESS_KEY_ID"]) == ("http://127.0.0.1:1", "any")
""")
    command = [*PYTEST, "-o", "minidynamo_seed=absent.json"]
    output = run(*command, cwd=tmp_path, code=1)
    assert "1 passed, 1 error" in output and "absent.json" in output and "_server.py" not in output
    [line] = run(*command, "-o", "minidynamo_autostart=true", cwd=tmp_path, code=4).strip().splitlines()
    assert "absent.json" in line
