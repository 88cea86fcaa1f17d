"""Signals, exit codes and broken installations, for both packages."""

import json
import os
import signal
import socket
import sys
from pathlib import Path

import minidynamo
import pytest

LOCAL = ["local", "-inMemory", "-port", "0"]
COMMANDS = {"node": ["node_modules/.bin/minidynamo"], "python": [sys.executable, "-m", "minidynamo"]}
# These print the environment for children, and end with their input. They never call stop().
PROGRAMS = {
    "node": ["node", "-e", """require("minidynamo").start().then(({ env, endpoint }) => {
        console.log("ready\\n" + JSON.stringify(env).replaceAll(endpoint, "URL")); process.stdin.resume(); })"""],
    "python": [sys.executable, "-uc", "import json, minidynamo, sys; server = minidynamo.start(); print('ready'); "
               "print(json.dumps(server.env).replace(server.endpoint, 'URL')); sys.stdin.read()"],
}
both = pytest.mark.parametrize("language", COMMANDS)


def test_the_examples_of_start(run):
    assert run("node", "--no-warnings", "count.mjs") == run(sys.executable, "-Wignore", "count.py") == "1\n"


def test_both_give_children_the_same_variables_and_end_without_stop(run, account, monkeypatch):
    monkeypatch.setenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true")
    printed = [json.loads(run(*program, input="").splitlines()[1]) for program in PROGRAMS.values()]
    node, python = ({name: env[name] for name in env if name.startswith(("AWS_", "TMPDIR"))} for env in printed)
    assert node == python
    assert (node["AWS_ENDPOINT_URL_DYNAMODB"], node["AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"]) == ("URL", "false")
    assert node.keys() & {"AWS_PROFILE", "AWS_SESSION_TOKEN", "AWS_WEB_IDENTITY_TOKEN_FILE", "TMPDIR"} == {"TMPDIR"}


@both
@pytest.mark.parametrize("given, lower, upper", [
    ({}, "127.0.0.1", "127.0.0.1"),
    ({"NO_PROXY": "localhost,.example.com"}, "localhost,.example.com,127.0.0.1", "localhost,.example.com,127.0.0.1"),
    ({"no_proxy": "*", "NO_PROXY": "a, 127.0.0.1"}, "*", "a, 127.0.0.1"),
])
def test_no_proxy_gets_the_requests_and_the_users_exceptions_stay(run, monkeypatch, language, given, lower, upper):
    for name in "no_proxy", "NO_PROXY":
        monkeypatch.delenv(name, raising=False)
    for name, value in given.items():
        monkeypatch.setenv(name, value)
    env = json.loads(run(*PROGRAMS[language], input="").splitlines()[1])
    assert (env["no_proxy"], env["NO_PROXY"]) == (lower, upper)


@pytest.mark.parametrize("command", [*PROGRAMS.values(), COMMANDS["node"] + LOCAL])
def test_the_server_ends_with_a_killed_parent(launch, command):
    parent = launch(*command)
    parent.kill()
    assert parent.wait() == -signal.SIGKILL


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_the_server_ends_with_npx(launch, number):
    npx = launch("npx", "minidynamo", *LOCAL)
    npx.send_signal(number)
    assert npx.stdout.read() == ""


@both
@pytest.mark.parametrize("send, number", [(os.kill, signal.SIGTERM), (os.killpg, signal.SIGINT)])
def test_a_signal_reaches_the_server_once(launch, language, send, number):
    command = launch(*COMMANDS[language], *LOCAL)
    command.send_signal(signal.SIGHUP)
    assert any("SIGHUP" in line for line in command.stderr)
    send(command.pid, number)
    assert command.wait() == 0


def test_the_command_ends_by_the_signal_that_ended_the_binary(launch, run):
    command = launch(*COMMANDS["node"], *LOCAL)
    os.kill(int(run("pgrep", "-P", str(command.pid))), signal.SIGKILL)
    assert command.wait() == -signal.SIGKILL


@both
def test_the_exit_code_is_passed_on(run, language):
    assert "give only one" in run(*COMMANDS[language], *LOCAL, "-dbPath", "data", code=2)


@both
@pytest.mark.parametrize("fault", ["Windows", "musl", "is missing", "can't run"])
def test_a_broken_installation_gets_one_line(run, request, language, fault):
    if language == "node":
        [package] = Path("node_modules").glob("minidynamo-*")
        binary = package / "bin/minidynamo"
        pretence = {
            "Windows": "Object.defineProperty(process, 'platform', { value: 'win32' })",
            "musl": "process.report.getReport = () => ({ header: {} })",
        }.get(fault, "")
        start = "require('minidynamo').start().catch((error) => { console.log(error.message); process.exitCode = 1 })"
        commands = [["node", "-e", f"{pretence}; {it}"] for it in (start, "require('./node_modules/.bin/minidynamo')")]
    else:
        package = binary = Path(sys.executable).with_name("minidynamo")
        pretence = {
            "Windows": "platform.system = lambda: 'Windows'",
            "musl": "platform.libc_ver = lambda: ('', '')",
        }.get(fault, "")
        start = "try: minidynamo.start()\nexcept minidynamo.StartError as error: exit(str(error))"
        programs = start, "runpy.run_module('minidynamo', run_name='__main__')"
        commands = [[sys.executable, "-c", f"import minidynamo, platform, runpy\n{pretence}\n{it}"] for it in programs]
    if fault == "is missing":
        hidden = package.rename(package.with_name("hidden"))
        request.addfinalizer(lambda: hidden.rename(package))
    else:
        binary.chmod(0o644)
        request.addfinalizer(lambda: binary.chmod(0o755))
    for command in commands:
        [line] = run(*command, code=1).splitlines()
        assert line.startswith("minidynamo: ") and fault in line


def test_the_package_for_musl_serves_in_place_of_the_other(run, request):
    [package] = Path("node_modules").glob("minidynamo-*")
    static = package.rename(package.with_name(f"{package.name}-musl"))
    request.addfinalizer(lambda: static.rename(package))
    assert run(*COMMANDS["node"], "--version").startswith("minidynamo ")


def test_a_taken_port_gets_one_line(launch):
    """Both start at once, because the server waits some seconds for its port."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        start = f"require('minidynamo').start({{ port: {port} }}).catch((error) => console.log(error.message))"
        node = launch("node", "-e", f"console.log('ready'); {start}")
        with pytest.raises(minidynamo.StartError) as error:
            minidynamo.start(port=port)
        for [line] in str(error.value).splitlines(), node.stdout.readlines():
            assert line.startswith(f"minidynamo: port {port} is in use")
