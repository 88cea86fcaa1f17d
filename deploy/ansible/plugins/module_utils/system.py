"""A machine's files, packages and services."""

import os
import pwd
import re
import shlex
import socket
import ssl
import time
from datetime import datetime, timezone
from pathlib import Path

from .common import Refusal, read, release_of, run

BINARY = Path("/usr/bin/minidynamo")
ETC = Path("/etc/minidynamo")
SETTINGS = ETC / "minidynamo.toml"
VARIABLES = ETC / "environment"
ZOO_CFG = ETC / "zookeeper/zoo.cfg"
UNIT = Path("/etc/systemd/system/minidynamo.service.d/ansible.conf")
ZOOKEEPER_DATA = Path("/var/lib/minidynamo-zookeeper")
# Only a member with another directory needs it.
ZOOKEEPER_UNIT = Path("/etc/systemd/system/minidynamo-zookeeper.service.d/ansible-directory.conf")

# Only root can enter this folder.
HOME = Path("/var/lib/minidynamo-ansible")
PACKAGE, UNPACKED = HOME / "package.deb", HOME / "package"
NEW_BINARY = UNPACKED / "usr/bin/minidynamo"
UNPACKED_DIGEST = HOME / "package.sha256"
# New files wait here until the machine may stop. So a crash before that starts the server with the old ones.
STAGED = HOME / "staged"
# The newest binary that the machine has had. The steps ask the cluster with it, also after a way back.
TOOL = HOME / "minidynamo"
# The digests of all access keys that the machine has had.
SEEN_KEYS = HOME / "seen-keys"
# Room for hundreds of refused settings and policies.
MAX_REFUSALS_LENGTH = 100_000
# systemd fills this folder only while the server runs.
CREDENTIALS = "/run/credentials/minidynamo.service"


class Service:
    def __init__(self, name: str, *files: Path) -> None:
        """The service reads `files` only when it starts."""
        self.name, self.files = name, files

    def show(self, field: str) -> str:
        return run("systemctl", "show", "--timestamp=us+utc", "--value", "--property", field, self.name).strip()

    def runs(self) -> bool:
        return self.show("MainPID") != "0"

    def is_enabled(self) -> bool:
        return self.show("UnitFileState") == "enabled"

    def is_outdated(self, reloaded: float = 0) -> bool:
        """Whether it is stopped, or older than one of its files. A package sets a file's mtime, but not its ctime."""
        if not self.runs():
            return True
        started = datetime.strptime(self.show("ExecMainStartTimestamp")[4:], "%Y-%m-%d %H:%M:%S.%f UTC")
        loaded = max(started.replace(tzinfo=timezone.utc).timestamp(), reloaded)
        return any(path.exists() and path.stat().st_ctime > loaded for path in self.files)

    def do(self, *words: str) -> None:
        run("systemctl", *words, self.name)

    def start(self) -> None:
        """Enabling also makes systemd read the units again."""
        self.do("enable", "--now", "--no-block")

    def last_words(self) -> str:
        return run("journalctl", "--unit", self.name, "--lines=8", "--output=cat", check=False)


SERVER = Service("minidynamo", BINARY, SETTINGS, VARIABLES, UNIT)
ZOOKEEPER = Service("minidynamo-zookeeper", ZOO_CFG, ETC / "zookeeper.pem", ETC / "ca.pem")


def installed_version(package: str = "minidynamo") -> str:
    """Is empty also if an installation was interrupted."""
    words = run("dpkg-query", "--show", "--showformat=${db:Status-Status} ${Version}", package, check=False).split()
    return words[1] if words[:1] == ["installed"] else ""


def has_staged_package() -> bool:
    """Compares the files, because two builds can have the same version."""
    installed = read(Path("/var/lib/dpkg/info/minidynamo.md5sums"))
    return bool(installed_version()) and installed == read(UNPACKED / "DEBIAN/md5sums")


def install(*packages: str | Path, update: bool = True) -> None:
    # needrestart would restart services without asking the cluster.
    variables = {"DEBIAN_FRONTEND": "noninteractive", "NEEDRESTART_SUSPEND": "1"}
    if os.listdir("/var/lib/dpkg/updates"):
        run("dpkg", "--configure", "--pending", "--force-confold", variables=variables, check=False)
    if update:
        run("apt-get", "update", check=False)
    options = ("-oDPkg::Lock::Timeout=300", "-oDPkg::Options::=--force-confold", "--allow-downgrades", "--reinstall")
    run("apt-get", "install", "--yes", *options, *packages, variables=variables)


def release_of_binary(binary: Path) -> tuple[int, ...]:
    """Is empty if the binary is missing."""
    return release_of(run(binary, "--version")) if binary.exists() else ()


def parse_settings(toml: str) -> dict[str, str]:
    """Reads simple lines as `section.name`. Python 3.10 has no parser for TOML."""
    section, settings = "", {}
    for line in toml.splitlines():
        if header := re.match(r"\s*\[([^]]+)]", line):
            section = header[1]
        elif setting := re.match(r"""\s*(\w+)\s*=\s*(?:"([^"]*)|'?([^']*))""", line):
            settings[f"{section}.{setting[1]}"] = setting[2] or setting[3] or ""
    return settings


def parse_variables(text: str) -> dict[str, str]:
    lines = re.findall(r"(?m)^(\w+)=(.*)", text)
    return {name: " ".join(shlex.split(value)) if value.startswith(("'", '"')) else value for name, value in lines}


def expand_specifiers(value: str) -> str:
    """Follows systemd.unit(5). `systemctl show` expands them too, but it loses the quotes of a command's words."""
    host = socket.gethostname()
    meanings = {
        "%%": "%",
        "%C": "/var/cache",
        "%d": CREDENTIALS,
        "%E": "/etc",
        "%H": host,
        "%l": host.partition(".")[0],
        "%L": "/var/log",
        "%n": f"{SERVER.name}.service",
        "%N": SERVER.name,
        "%p": SERVER.name,
        "%S": "/var/lib",
        "%t": "/run",
        "%T": "/tmp",
        "%V": "/var/tmp",
    }
    return re.sub("%.", lambda it: meanings.get(it[0], it[0]), value)


def unit_values(unit: str, name: str) -> list[str]:
    """The values of a directive in the output of `systemctl cat`. An empty one discards those before it."""
    values: list[str] = []
    lines = re.sub(r"(?m)^[ \t]*[#;].*\n", "", unit).replace("\\\n", " ")
    for value in re.findall(rf"(?m)^[ \t]*{name}[ \t]*=[ \t]*(.*?)[ \t]*$", lines):
        values = [*values, expand_specifiers(value)] if value else []
    return values


def server_unit() -> str:
    """The server's unit with all drop-ins, also the operator's. Is empty before the first installation."""
    return run("systemctl", "cat", SERVER.name, check=False)


def server_variables(unit: str, own_file: Path) -> dict[str, str]:
    """The variables that systemd gives the server once `own_file` has replaced the collection's file."""
    variables = parse_variables(run("systemctl", "show-environment"))
    if unit_values(unit, "LoadCredential"):
        variables["CREDENTIALS_DIRECTORY"] = CREDENTIALS
    for assignment in shlex.split(" ".join(unit_values(unit, "Environment"))):
        name, _, value = assignment.partition("=")
        variables[name] = value
    files = [Path(it.removeprefix("-")) for it in unit_values(unit, "EnvironmentFile")] or [VARIABLES]
    for file in files:
        variables |= parse_variables(read(own_file if file == VARIABLES else file))
    return variables


def server_flags(unit: str, role: str, variables: dict[str, str]) -> list[str]:
    """The words after the role in the unit's command, with `--flag=value` as two."""
    words = shlex.split(" ".join(unit_values(unit, "ExecStart")))
    if role not in words:
        return ["--config", str(SETTINGS)]
    flags = []
    for word in words[words.index(role) + 1 :]:
        if variable := re.fullmatch(r"\$(\w+)", word):
            flags += shlex.split(variables.get(variable[1], ""))
        else:
            flags.append(re.sub(r"\$\{(\w+)}", lambda it: variables.get(it[1], ""), word))
    return [part for it in flags for part in (it.split("=", 1) if it.startswith("--") else [it])]


def with_new_file(value: str, unit: str, settings: Path, certs: Path) -> str:
    """If a flag's or a variable's value is a path, returns the file that has the content for the next start."""
    for credential in unit_values(unit, "LoadCredential"):
        name, _, source = credential.partition(":")
        if value == f"{CREDENTIALS}/{name}" and source.startswith("/"):
            value = source
    path = Path(value)
    if path == SETTINGS:
        return str(settings)
    if not path.is_relative_to(ETC):
        return value
    # The operator's own files are not staged.
    staged = certs / path.relative_to(ETC)
    return str(staged) if path == ETC or staged.exists() else value


def check_settings(binary: Path, role: str, settings: Path, variables: Path, certs: Path, fully: bool = True) -> None:
    """Runs the unit's command, with these files in place of the installed ones."""
    unit = server_unit()
    environment = server_variables(unit, variables)
    flags = [with_new_file(it, unit, settings, certs) for it in server_flags(unit, role, environment)]
    environment = {name: with_new_file(value, unit, settings, certs) for name, value in environment.items()}
    if "--certs" not in flags:
        flags += ["--certs", str(certs)]
    flags.append("--check-config" if fully else "--print-config")
    try:
        run(binary, role, *flags, variables=environment, max_error_length=MAX_REFUSALS_LENGTH)
    except Refusal as refusal:
        # The operator knows the files by their final names.
        reasons = str(refusal).replace(str(settings), str(SETTINGS)).replace(str(certs), str(ETC))
        raise Refusal(f"the server would not start with these settings and keys: {reasons}") from None


def zookeeper_epoch(folder: str, name: str = "currentEpoch") -> int:
    """Rises with each election. An empty member has the epoch 0 if it votes, and -1 if it waits."""
    path = Path(folder, "version-2", name)
    try:
        return int(read(path).strip() or 0)
    except ValueError:
        raise Refusal(f"{path} is damaged: see docs/operating/lost-zookeeper-data.md") from None


def zookeeper_has_data(folder: str) -> bool:
    """Whether the member has been in a majority, or has stored a change. A `.tmp` file is an unfinished copy."""
    files = Path(folder, "version-2")
    stored = [*files.glob("log.*"), *files.glob("snapshot.[!0]*")]
    return zookeeper_epoch(folder) > 0 or any(path.suffix != ".tmp" for path in stored)


def zookeeper_began_election(folder: str) -> bool:
    """Whether the member has voted while empty, and has accepted a leader whose data it has not stored yet."""
    return zookeeper_epoch(folder) == 0 and zookeeper_epoch(folder, "acceptedEpoch") > 0


def set_empty_vote(folder: str, votes: bool) -> None:
    """Decides whether a stopped member votes while it is empty. Otherwise it waits until it can copy the data.

    An earlier start's decision must not count: `snapshot.0` keeps a vote, and with the epoch -1 a voter does not start.
    """
    initialize, files = Path(folder, "initialize"), Path(folder, "version-2")
    initialize.unlink(missing_ok=True)
    is_empty = not zookeeper_has_data(folder)
    if is_empty:
        # ZooKeeper would also load an unfinished copy that lacks only its name.
        for snapshot in [files / "snapshot.0", *files.glob("snapshot.*.tmp")]:
            snapshot.unlink(missing_ok=True)
    if is_empty or zookeeper_epoch(folder) < 0:
        (files / "acceptedEpoch").unlink(missing_ok=True)
        (files / "currentEpoch").unlink(missing_ok=True)
    if is_empty and votes:
        initialize.touch()


def await_first_election(folder: str, seconds: float = 20) -> None:
    """Empty voters that a killed run has started get their data a moment apart, and the later ones would seem lost."""
    deadline = time.monotonic() + seconds
    while zookeeper_epoch(folder) == 0 and ZOOKEEPER.runs() and time.monotonic() < deadline:
        time.sleep(0.2)


def zookeeper_mode() -> str:
    """Returns `leader` or `follower`, or nothing while this machine's member does not serve."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        context.load_verify_locations(ETC / "ca.pem")
        context.load_cert_chain(ETC / "zookeeper.pem")
        plain = socket.create_connection(("127.0.0.1", 2281), timeout=10)
        with context.wrap_socket(plain, server_hostname="127.0.0.1") as connection:
            connection.sendall(b"srvr")
            return next((line.split()[1] for line in connection.makefile() if line.startswith("Mode: ")), "")
    except OSError:
        return ""


def is_unreadable(path: Path) -> bool:
    """Whether the server lacks the permission for a file, as after a copy by hand."""
    try:
        user, found = pwd.getpwnam("minidynamo"), path.stat()
    except (KeyError, FileNotFoundError):
        return False
    needed = 0o400 if found.st_uid == user.pw_uid else 0o040 if found.st_gid == user.pw_gid else 0o004
    return not found.st_mode & needed
