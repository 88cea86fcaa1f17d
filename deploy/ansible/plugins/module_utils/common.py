"""What the operator's computer and the machines both need."""

import hashlib
import os
import pwd
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# The two releases that the collection installs, and the formats of their data directories. The first is the way back.
FORMATS: dict[tuple[int, ...], int] = {(0, 7): 7, (0, 8): 8}
LAST_RELEASE = min(FORMATS)
RELEASE = max(FORMATS)
COMPATIBLE_WITH = "MINIDYNAMO_COMPATIBLE_WITH"
BACKUP_KEYS = "backup.keys"
RECOVERY = "docs/operating/disaster-recovery.md"
NO_MERGE = "Ansible does not merge dictionaries: that of a host or a group replaces the whole one of `all`."


class Refusal(Exception):
    """Ends the run. The message says what happened, and what to do."""


class CommandFailure(Refusal):
    def __init__(self, message: str, code: int) -> None:
        super().__init__(message)
        self.code = code


def release_of(version: str) -> tuple[int, ...]:
    return tuple(int(number) for number in re.findall(r"\d+", version)[:2])


def version_of(release: tuple[int, ...]) -> str:
    return "{}.{}.0".format(*release)


def can_go_back(status: Json, router_version: str) -> bool:
    """Whether the JSON of a router's `status` allows the way back to the last release."""
    # To a router of that release, `finished` means that all processes have its own level.
    wanted = "finished" if release_of(router_version) == LAST_RELEASE else "reversible"
    return status.get("upgrade") == wanted


def digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def key_digests(keys_toml: str) -> set[str]:
    """Identifies the access keys of a file without showing their secrets."""
    return {digest(match[1].encode()) for match in re.findall(r"""(?m)^\s*secret\s*=\s*(["'])(.+?)\1""", keys_toml)}


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace") if path.is_file() else ""


def files_below(folder: Path) -> dict[str, bytes]:
    """Leaves out hidden files, such as locks and unfinished copies."""
    names = sorted(str(path.relative_to(folder)) for path in folder.rglob("*") if path.is_file())
    return {name: (folder / name).read_bytes() for name in names if "/." not in f"/{name}"}


def differs(path: Path, content: str | bytes) -> bool:
    return not path.is_file() or path.read_bytes() != (content.encode() if isinstance(content, str) else content)


def write(path: Path, content: str | bytes, mode: int = 0o644, group: str | None = None) -> bool:
    """Replaces a file atomically if its content differs. Returns whether it did."""
    if not differs(path, content):
        return False
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_name(f".{path.name}.{os.getpid()}")
    with open(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
        file.write(content.encode() if isinstance(content, str) else content)
        file.flush()
        os.fsync(file.fileno())
    if group:
        shutil.chown(draft, group=group)
    draft.chmod(mode)
    draft.replace(path)
    return True


def run(
    *command: str | Path,
    variables: dict[str, str] | None = None,
    check: bool = True,
    with_stderr: bool = False,
    user: str | None = None,
    folder: Path | None = None,
    max_error_length: int = 2000,
) -> str:
    """Returns a command's output. A key or a router in the caller's environment does not reach the command.

    With `user`, none of the caller's variables do.
    """
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MINIDYNAMO_")}
    options: Json = {"stdin": subprocess.DEVNULL, "capture_output": True, "cwd": folder}
    if user:
        group = pwd.getpwnam(user).pw_gid
        options |= {"user": user, "group": group, "extra_groups": os.getgrouplist(user, group)}
        environment = {}
    environment |= {"LC_ALL": "C.UTF-8", **(variables or {})}
    try:
        done: subprocess.CompletedProcess[str] = subprocess.run(command, encoding="utf-8", env=environment, **options)
    except OSError as error:
        raise Refusal(f"can't run {command[0]}: {error.strerror}") from None
    if check and done.returncode != 0:
        output = (done.stderr or done.stdout).strip()[-max_error_length:]
        raise CommandFailure(f"{Path(command[0]).name} {command[1]}: {output}", done.returncode)
    return done.stdout + done.stderr if with_stderr else done.stdout
