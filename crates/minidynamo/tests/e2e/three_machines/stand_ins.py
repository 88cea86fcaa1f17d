"""Stand-ins for ssh, scp, apt-get and systemctl on the machines of machines.py. The first argument names the program.

They know only what the page and the package use, and fail on anything else.
"""

import os
import re
import shlex
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

# All machines see this folder. It has a subfolder for each machine, named after its address.
SITE = Path("/dev/shm")
PATH = f"{SITE}/bin:/usr/sbin:/usr/bin:/sbin:/bin"
UNITS = Path("/usr/lib/systemd/system")
ENABLED = Path("/etc/systemd/system/multi-user.target.wants")
# The test starts ZooKeeper ten times. These options shorten each start.
QUICK_JAVA = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote"


def on(address, command):
    """Returns the arguments that run a shell command on a machine: as root, in root's home, with a new environment."""
    init = (SITE / address / "init").read_text().strip()
    enter = ["nsenter", "--target", init, "--mount", "--net", "--pid", "--uts"]
    return [*enter, "env", "-i", f"--chdir={SITE / address / 'home'}", f"PATH={PATH}", "bash", "-c", command]


def ssh(target, *words):
    command = on(target.removeprefix("root@"), " ".join(words))
    os.execvp(command[0], command)


def scp(_flags, source, target):
    address, folder = target.removeprefix("root@").split(":")
    source = Path(source)
    with subprocess.Popen(["tar", "-cC", source.parent, source.name], stdout=subprocess.PIPE) as tar:
        subprocess.run(on(address, f"tar -xC {folder or '.'}"), stdin=tar.stdout, check=True)
    sys.exit(tar.returncode)


def apt_get(verb, *words):
    """Installs a file with dpkg. Debian's own packages must be on the real machine already."""
    assert verb in ("update", "install"), verb
    names = [word for word in words if word != "-y" and not word.endswith(".deb")]
    proofs = {
        "libzookeeper-java": "/usr/share/java/zookeeper.jar",
        "default-jre-headless": "/usr/bin/java",
        "haproxy": "/usr/sbin/haproxy",
    }
    for name in names:
        assert Path(proofs[name]).exists(), f"{name} is missing: scripts/test installs it"
    if "haproxy" in names:
        Path("/run/haproxy").mkdir()
    for file in (word for word in words if word.endswith(".deb")):
        # The trigger of man-db would take seconds.
        subprocess.run(["dpkg", "--no-triggers", "--install", file], check=True)


class Service:
    """A service as its unit file describes it: user, environment, commands, and where it may write.

    It is not restarted when it ends, so a crash fails the test.
    """

    def __init__(self, name):
        self.name = name.removesuffix(".service")
        self.file = UNITS / f"{self.name}.service"
        self.pid_file = Path(f"/run/{self.name}.main-pid")

    def values(self, key):
        return re.findall(rf"^{key}=(.*)$", self.file.read_text(), re.MULTILINE)

    def words(self, key):
        return [word for value in self.values(key) for word in shlex.split(value)]

    def pid(self):
        if not self.pid_file.exists():
            return None
        pid = int(self.pid_file.read_text())
        return pid if Path(f"/proc/{pid}").exists() else None

    def environment(self):
        lines = self.words("Environment")
        for name in self.values("EnvironmentFile"):
            file = Path(name.removeprefix("-"))
            if file.exists() or not name.startswith("-"):
                lines += re.findall(r"^\w+=.*$", file.read_text(), re.MULTILINE)
        return {
            "PATH": PATH,
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_ACCESS_KEY_ID": "dummy",
            "AWS_SECRET_ACCESS_KEY": "dummy",
            "JAVA_TOOL_OPTIONS": QUICK_JAVA,
            "MAINPID": str(self.pid()),
        } | dict(line.split("=", 1) for line in lines)

    def command(self, line):
        """Returns the arguments that run a line of the unit as its user, with its view of the files."""
        variables = self.environment()
        words = []
        for word in shlex.split(line):
            words += variables[word[1:]].split() if word.startswith("$") else [word]
        user = (self.values("User") or ["root"])[0]
        steps = [f"umask {mask}" for mask in self.values("UMask")]
        writable = [path.removeprefix("-") for path in self.words("ReadWritePaths")]
        for key, parent in (("StateDirectory", "/var/lib"), ("LogsDirectory", "/var/log")):
            for name in self.words(key):
                steps.append(f"mkdir -p {parent}/{name}; chown {user}: {parent}/{name}")
                writable.append(f"{parent}/{name}")
        if self.values("ProtectSystem") == ["strict"]:
            steps += [f"[ ! -e {path} ] || mount --bind {path} {path}" for path in writable]
            steps += [f"mount -o remount,bind,ro {path}" for path in ("/etc", "/usr", "/var")]
        if self.values("PrivateTmp") == ["yes"]:
            steps.append("mount -t tmpfs tmpfs /tmp")
        steps.append(f'exec setpriv --reuid {user} --regid {user} --init-groups "$@"')
        return ["unshare", "--mount", "sh", "-ec", "\n".join(steps), "sh", *words]

    def start(self):
        if self.pid():
            return
        for path in self.values("AssertPathExists"):
            assert Path(path).exists(), path
        [line] = self.values("ExecStart")
        variables = self.environment()
        with open(f"/var/log/{self.name}.journal", "a") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            if self.values("Type") == ["notify"]:
                process = start_and_await_notice(self.command(line), variables, streams)
            else:
                process = subprocess.Popen(self.command(line), env=variables, cwd="/", **streams)
        self.pid_file.write_text(str(process.pid))

    def stop(self):
        if pid := self.pid():
            os.kill(pid, signal.SIGTERM)
        while self.pid():
            time.sleep(0.02)

    def restart(self):
        self.stop()
        self.start()

    def try_restart(self):
        if self.pid():
            self.restart()

    def try_reload_or_restart(self):
        if self.pid():
            assert self.values("ExecReload"), f"{self.name} would restart"
            for line in self.values("ExecReload"):
                subprocess.run(self.command(line), env=self.environment(), cwd="/", check=True)

    def reload(self):
        assert self.pid(), f"{self.name} does not run"
        self.try_reload_or_restart()

    def enable(self):
        assert self.values("WantedBy") == ["multi-user.target"]
        ENABLED.mkdir(parents=True, exist_ok=True)
        (ENABLED / self.file.name).unlink(missing_ok=True)
        (ENABLED / self.file.name).symlink_to(self.file)


def start_and_await_notice(command, variables, streams):
    """Starts a service that says when it is ready, as HAProxy does."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notices:
        notices.bind("\0notices")
        notices.settimeout(20)
        process = subprocess.Popen(command, env=variables | {"NOTIFY_SOCKET": "@notices"}, cwd="/", **streams)
        while b"READY=1" not in notices.recv(1024):
            pass
    return process


def systemctl(*words):
    verb, *names = [word for word in words if not word.startswith("-")]
    if verb == "default":
        verb, names = "start", [link.name for link in ENABLED.glob("minidynamo*")]
    for service in map(Service, names):
        getattr(service, verb.replace("-", "_"))()
        if "--now" in words:
            service.start()


PROGRAMS = {"ssh": ssh, "scp": scp, "apt-get": apt_get, "systemctl": systemctl}

if __name__ == "__main__":
    PROGRAMS[sys.argv[1]](*sys.argv[2:])
