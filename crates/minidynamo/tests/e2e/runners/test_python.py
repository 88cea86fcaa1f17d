"""`minidynamo.start` and the plugin for pytest."""

import os
import shutil
import sys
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
    ]:
        with pytest.raises(kind, match=rf"\Aminidynamo: .*{words}.*\Z"):
            minidynamo.start(**options)


def test_each_worker_of_xdist_has_a_server_before_imports(run, account, tmp_path):
    shutil.copy("seed.json", tmp_path / "own.json")
    (tmp_path / "pytest.ini").write_text("[pytest]\nminidynamo_seed = own.json\nminidynamo_autostart = true")
    (tmp_path / "conftest.py").write_text("import boto3\ndb = boto3.client('dynamodb')")
    (tmp_path / "test_it.py").write_text("""
from conftest import db
def test_it(minidynamo):
    assert db.meta.endpoint_url == minidynamo.endpoint
    db.delete_table(TableName="users")
""")
    assert "2 passed" in run(*PYTEST, "-n2", "--dist=each", tmp_path)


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
    assert "3 passed" in run(*PYTEST, "-c", "pytest.ini", tmp_path)


def test_a_bad_seed_fails_only_tests_that_use_the_plugin(run, tmp_path):
    (tmp_path / "test_it.py").write_text("def test_with(minidynamo): pass\ndef test_without(): pass")
    command = [*PYTEST, "-o", "minidynamo_seed=absent.json"]
    output = run(*command, cwd=tmp_path, code=1)
    assert "1 passed, 1 error" in output and "absent.json" in output and "_server.py" not in output
    [line] = run(*command, "-o", "minidynamo_autostart=true", cwd=tmp_path, code=4).strip().splitlines()
    assert "absent.json" in line
