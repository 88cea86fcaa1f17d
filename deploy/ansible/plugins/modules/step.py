"""The steps that change a server's machine. Each looks at the machine first, so it is safe to repeat.

The permission, the stop and the start are in one step. So the machine finishes them even if Ansible is killed.
"""

import json
import os
import shutil
from contextlib import suppress
from pathlib import Path

from ..module_utils import backup_keys, store, system
from ..module_utils.common import Json, Refusal, can_go_back, differs, files_below, key_digests, read, run, write
from ..module_utils.machine import Machine, identity_in, serve
from ..module_utils.system import ETC, SERVER, SETTINGS, STAGED, UNIT, VARIABLES, ZOO_CFG, ZOOKEEPER, Service

# The variable for the way back comes first. The unit comes last, because it marks an adopted machine.
SERVER_FILES = {VARIABLES: 0o600, SETTINGS: 0o640, UNIT: 0o644}
JAVA = {"default-jre-headless": "/usr/bin/java", "libzookeeper-java": "/usr/share/java/zookeeper.jar"}
MAX_FAILED_STARTS = 3
# Routers read their keys every 10 s, and then tell each other.
KEYS_TIMEOUT = 60


def staged(path: Path) -> bytes:
    return (STAGED / path.name).read_bytes()


def await_service(machine: Machine, service: Service) -> None:
    """Ends early if the service keeps failing."""
    limit = int(service.show("NRestarts")) + MAX_FAILED_STARTS

    def keeps_failing() -> bool:
        return int(service.show("NRestarts")) >= limit

    def attempt() -> None:
        trouble = machine.trouble() if service is SERVER else not system.zookeeper_mode() and "it is in no majority"
        if trouble and not keeps_failing():
            raise Refusal(f"{trouble}: see `journalctl -u {service.name}`")

    machine.until(service.name, attempt)
    if keeps_failing():
        raise Refusal(f"{service.name} does not start: {service.last_words()}")


def install_keys(machine: Machine, _given: Json) -> bool:
    missing = [name for name, file in JAVA.items() if machine.zookeeper_id and not os.path.exists(file)]
    # The package creates the group that may read the keys.
    if not system.installed_version() and not SERVER.runs():
        write(VARIABLES, staged(VARIABLES), SERVER_FILES[VARIABLES])
        missing.append(str(system.PACKAGE))
    if missing:
        system.install(*missing)

    seen = {*read(system.SEEN_KEYS).split(), *key_digests(read(ETC / "keys.toml"))}
    write(system.SEEN_KEYS, "\n".join(sorted(seen)), 0o600)
    files, changed = files_below(STAGED / "keys"), False
    # keys.toml names other files, so it comes last.
    for name in sorted(files, key=lambda name: name == "keys.toml"):
        path, mode = ETC / name, 0o644 if name == "ca.pem" else 0o640
        changed |= write(path, files[name], mode, "minidynamo")
        if system.is_unreadable(path):
            shutil.chown(path, group="minidynamo")
            path.chmod(mode)
            changed = True
    for name in json.loads(read(STAGED / "removed.json")):
        (ETC / name).unlink(missing_ok=True)
        changed = True
    if changed and SERVER.show("ActiveState") == "active":
        SERVER.do("reload")
    return changed or bool(missing)


def restart_zookeeper(machine: Machine, with_staged: bool, votes_empty: bool = False) -> None:
    ZOOKEEPER.do("stop")
    if with_staged:
        folder = Path(machine.zookeeper_dir)
        folder.mkdir(mode=0o750, exist_ok=True)
        if set(os.listdir(folder)) <= {"lost+found"}:
            shutil.chown(folder, "minidynamo", "minidynamo")
        write(folder / "myid", f"{machine.zookeeper_id}\n")
        if unit := read(STAGED / system.ZOOKEEPER_UNIT.name):
            write(system.ZOOKEEPER_UNIT, unit)
        write(ZOO_CFG, staged(ZOO_CFG))
    system.set_empty_vote(machine.zookeeper_dir, votes_empty)
    ZOOKEEPER.start()


def prepare_directories(machine: Machine) -> None:
    """Gives new directories to the server. Backups must not land on the local disk if their mount is missing."""
    os.makedirs(machine.data_dir, mode=0o750, exist_ok=True)
    for folder in [machine.data_dir, *filter(os.path.ismount, [machine.backup_dir])]:
        # A file server may refuse root. A later step then reports a store that the server can't write.
        with suppress(PermissionError):
            if os.stat(folder).st_uid == 0 and set(os.listdir(folder)) <= {"lost+found"}:
                shutil.chown(folder, "minidynamo", "minidynamo")


def try_store(machine: Machine, _given: Json) -> bool:
    prepare_directories(machine)
    store.try_staged()
    return False


def restart_server(machine: Machine, with_staged: bool) -> None:
    SERVER.do("stop")
    if with_staged:
        for path, mode in SERVER_FILES.items():
            write(path, staged(path), mode, "minidynamo")
        if not system.has_staged_package():
            system.install(system.PACKAGE, update=False)
        prepare_directories(machine)
    SERVER.start()


def start_zookeeper(machine: Machine, given: Json) -> bool:
    # After a failed set-up, a member may still wait for wrong addresses.
    if stopped := not (ZOOKEEPER.runs() and system.zookeeper_has_data(machine.zookeeper_dir)):
        restart_zookeeper(machine, given["staged"], given["votes_empty"])
    return stopped


def stop_zookeeper(_machine: Machine, _given: Json) -> bool:
    """A reboot must not start it either."""
    ZOOKEEPER.do("disable", "--now")
    return True


def join_zookeeper(machine: Machine, given: Json) -> bool:
    """Starts a member with the new addresses. One that is in no majority serves nobody, so it needs no permission."""
    if is_idle := not system.zookeeper_mode():
        restart_zookeeper(machine, with_staged=True, votes_empty=given["votes_empty"])
    return is_idle


def await_zookeeper(machine: Machine, _given: Json) -> bool:
    """A member serves only once it has stored the leader's data."""
    await_service(machine, ZOOKEEPER)
    return False


def stop_server(_machine: Machine, _given: Json) -> bool:
    """Does not ask the cluster. A reboot must not start the server either."""
    SERVER.do("disable", "--now")
    return True


def start_server(machine: Machine, given: Json) -> bool:
    if machine.zookeeper_id:
        await_service(machine, ZOOKEEPER)
    # A server that keeps failing has a process now and then.
    if stopped := not SERVER.runs() or bool(machine.trouble()):
        restart_server(machine, given["staged"])
    return stopped


def wait(machine: Machine, _given: Json) -> bool:
    if machine.zookeeper_id:
        await_service(machine, ZOOKEEPER)
    await_service(machine, SERVER)
    machine.release()
    return False


def restart_with_hold(machine: Machine, given: Json, *, zookeeper: bool, server: bool, with_staged: bool) -> None:
    """ZooKeeper comes first, because the hold ends when the new server has caught up."""
    try:
        if zookeeper or server:
            machine.hold(given["allow_downtime"])
        if zookeeper:
            restart_zookeeper(machine, with_staged)
            await_service(machine, ZOOKEEPER)
        if zookeeper and server:
            # Another machine may have failed meanwhile.
            machine.hold()
        if server:
            restart_server(machine, with_staged)
        wait(machine, given)
    finally:
        machine.release()


def update(machine: Machine, given: Json) -> bool:
    if given["unless_leader"] and system.zookeeper_mode() == "leader":
        return False
    disabled = [it for it in ([SERVER, ZOOKEEPER] if machine.zookeeper_id else [SERVER]) if not it.is_enabled()]
    for service in disabled:
        service.do("enable")
    zookeeper = bool(machine.zookeeper_id) and (differs(ZOO_CFG, staged(ZOO_CFG)) or ZOOKEEPER.is_outdated())
    server = any(differs(path, staged(path)) for path in SERVER_FILES)
    server = server or SERVER.is_outdated() or not system.has_staged_package()
    restart_with_hold(machine, given, zookeeper=zookeeper, server=server, with_staged=True)
    return zookeeper or server or bool(disabled)


def check_restart(machine: Machine, _given: Json) -> bool:
    system.check_settings(system.BINARY, machine.role, SETTINGS, VARIABLES, ETC)
    return False


def restart(machine: Machine, given: Json) -> bool:
    check_restart(machine, given)
    restart_with_hold(machine, given, zookeeper=bool(machine.zookeeper_id), server=True, with_staged=False)
    return True


def prepare_reboot(machine: Machine, given: Json) -> bool:
    check_restart(machine, given)
    machine.hold(given["allow_downtime"])
    return False


def check_way_back(machine: Machine, _given: Json) -> bool:
    machine.routers = [machine.address]
    status = json.loads(machine.ask("status", "--output", "json"))
    if not can_go_back(status, run(system.BINARY, "--version")):
        raise Refusal("the way back is closed: name the newer package again")
    return False


def retire(machine: Machine, service: Service) -> bool:
    changed = service.runs() or service.is_enabled()
    try:
        if service.runs():
            machine.hold()
        if changed:
            service.do("disable", "--now")
    finally:
        machine.release()
    return changed


def retire_zookeeper(machine: Machine, _given: Json) -> bool:
    # The routers of new machines don't run yet.
    if SERVER.runs():
        machine.routers = [machine.address]
    return retire(machine, ZOOKEEPER)


def nodes_at(machine: Machine, addresses: list[str]) -> list[Json]:
    return [node for node in machine.nodes() if node["host"] in addresses]


def forget(machine: Machine, given: Json) -> bool:
    """The cluster refuses that for some seconds after a node has stopped."""
    addresses = given["addresses"]
    changed = bool(nodes_at(machine, addresses))
    machine.until("forget-node", lambda: [machine.ask("forget-node", it["id"]) for it in nodes_at(machine, addresses)])
    status = ("status", "--check", "--output", "json")
    machine.until("new replicas", lambda: not json.loads(machine.ask(*status))["under_replicated_shards"])
    return changed


def drain(machine: Machine, _given: Json) -> bool:
    nodes = nodes_at(machine, [machine.address])
    for node in nodes:
        machine.ask("drain-node", node["id"])
    machine.until("the drain", lambda: not any(node["placed"] for node in nodes_at(machine, [machine.address])))
    return bool(nodes)


def retire_server(machine: Machine, _given: Json) -> bool:
    return retire(machine, SERVER) | forget(machine, {"addresses": [machine.address]})


def verify(machine: Machine, _given: Json) -> bool:
    def attempt() -> None:
        status = json.loads(machine.ask("status", "--check", "--same-keys", str(ETC / "keys.toml"), "--output", "json"))
        store.check_usable(status)
        # A drained machine keeps its old settings, so the staged ones count.
        if file := backup_keys.file_in(read(STAGED / SETTINGS.name), read(STAGED / VARIABLES.name)):
            backup_keys.check_active(status, backup_keys.ids_in(read(file)))

    machine.until("a sound cluster", attempt, KEYS_TIMEOUT)
    return False


STEPS = {
    step.__name__: step
    for step in (
        *(install_keys, check_way_back, retire_zookeeper, start_zookeeper, start_server, wait, forget, update),
        *(drain, retire_server, verify, check_restart, restart, prepare_reboot, stop_server),
        *(try_store, stop_zookeeper, join_zookeeper, await_zookeeper),
    )
}
ARGUMENTS = {
    "name": {"choices": list(STEPS), "required": True},
    "staged": {"type": "bool", "default": False},
    "votes_empty": {"type": "bool", "default": False},
    "unless_leader": {"type": "bool", "default": False},
    "allow_downtime": {"type": "bool", "default": False},
    "addresses": {"type": "list", "elements": "str"},
}


def step(machine: Machine, given: Json) -> Json:
    changed = STEPS[given["name"]](machine, given)
    return {"changed": changed, "cluster": identity_in(machine.data_dir).get("cluster") or ""}


if __name__ == "__main__":
    serve(step, ARGUMENTS, check_mode=False)
