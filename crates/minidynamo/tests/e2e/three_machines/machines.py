"""Machines made of namespaces, on one network.

The test first moves into namespaces of its own, where it is process 1 and plays the operator's computer. Its files are
in memory. So the kernel removes all processes, mounts and files when the test ends, however it ends.

Each machine boots systemd and sshd, with its own network, processes, mounts and control group. See boot.sh.
"""

import contextlib
import os
import re
import select
import subprocess
import sys
import uuid
from pathlib import Path

ROOT = Path(__file__).resolve().parents[5]
SSHD = ROOT / "target/programs/sshd"
SITE = Path("/dev/shm")
GROUP = SITE / "group"
# The tests start ZooKeeper many times. These options shorten each start.
QUICK_JAVA = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote"
CAPTURE = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "errors": "replace"}
# If its parent dies, unshare dies too, and kills process 1 of the namespaces.
UNSHARE = ["setpriv", "--pdeathsig", "KILL", "unshare", "--mount", "--net", "--pid", "--uts", "--kill-child"]


def shell(script):
    subprocess.run(["bash", "-ec", script], check=True)


def possible():
    """Whether this user and this kernel can create machines."""
    trial = """mount -t tmpfs tmpfs /dev/shm; cd /dev/shm; mkdir upper work
        mount -t overlay overlay -o lowerdir=/etc,upperdir=upper,workdir=work /etc
        ip link add switch type bridge; ip link add one type veth peer other"""
    return subprocess.run([*UNSHARE, "--mount-proc", "sh", "-ec", trial], capture_output=True).returncode == 0


def enter_namespaces(variables):
    """Starts this program again as process 1 of new namespaces."""
    os.execvpe(UNSHARE[0], [*UNSHARE, "--mount-proc", sys.executable, "-B", *sys.argv], variables)


def new_group():
    """The path for a control group below this process's own."""
    own = re.search(r"^0::/(.*)", Path("/proc/self/cgroup").read_text(), re.MULTILINE)
    return SITE / "groups" / (own[1] if own else "") / f"minidynamo-test-{uuid.uuid4().hex}"


def lack():
    """Says what keeps machines from booting here."""
    if not possible():
        return "root, namespaces, overlayfs and veth"
    if not (Path("/lib/systemd/systemd").exists() and (SSHD / "usr/sbin/sshd").exists()):
        return "Debian's systemd and sshd, which scripts/test installs"
    trial = f"""mount -t tmpfs tmpfs {SITE}; cd {SITE}; mkdir groups sys; mount -t sysfs -o ro sysfs sys
        cp -a /dev/null .; mount -t cgroup2 none groups; mkdir "$0"; trap 'rmdir "$0"' EXIT
        test -e "$0/cgroup.kill"; sh -c 'echo 0 >"$0/cgroup.procs" && unshare --cgroup true' "$0" """
    if subprocess.run([*UNSHARE, "sh", "-ec", trial, new_group()], **CAPTURE).returncode != 0:
        return "Linux 5.14, and the right to create devices and control groups"
    return None


def remove_group(group):
    """Ends the processes of a control group. Unlike all else, an empty group would outlive the test."""
    (group / "cgroup.kill").write_text("1")
    with (group / "cgroup.events").open("rb") as events:
        while b"populated 1" in os.pread(events.fileno(), 100, 0):
            select.select([], [], [events], 1)
    for folder, _, _ in os.walk(group.resolve(), topdown=False):
        os.rmdir(folder)


@contextlib.contextmanager
def site(address, binary):
    """Creates the network, and gives this computer its address, its key for ssh and the binary."""
    shell(f"""mount -t tmpfs -o mode=755 tmpfs {SITE}; cd {SITE}; mkdir bin home backups groups
        mount -t cgroup2 none groups; mount -t tmpfs tmpfs /run; touch hosts; mount --bind hosts /etc/hosts
        ip link set lo up
        ip link add switch type bridge; ip address add {address}/24 dev switch; ip link set switch up
        for key in login host; do ssh-keygen -qt ed25519 -N '' -f $key; done; echo "* $(cat host.pub)" >known
        for name in ssh scp sftp; do
            printf '#!/bin/sh\\nexec /usr/bin/%s -F {SITE}/ssh_config "$@"\\n' $name >bin/$name
        done
        chmod +x bin/*""")
    (SITE / "ssh_config").write_text(f"""IdentityFile {SITE}/login
        IdentitiesOnly yes
        UserKnownHostsFile {SITE}/known
        BatchMode yes
        KexAlgorithms curve25519-sha256
        ConnectTimeout 10
        ServerAliveInterval 5\n""")
    (SITE / "bin/minidynamo").symlink_to(binary)
    os.environ["PATH"] = f"{SITE}/bin:{os.environ['PATH']}:/usr/sbin"
    GROUP.symlink_to(new_group())
    GROUP.resolve().mkdir()
    try:
        yield
    finally:
        remove_group(GROUP)


def name(host, address):
    (SITE / "hosts").write_text(f"127.0.0.1 localhost\n{address} {host}\n")


class Machine:
    def __init__(self, address):
        self.address, self.number = address, int(address.split(".")[-1])
        self.name = f"m{self.number}"
        self.disk = SITE / f"{self.name}-{uuid.uuid4().hex}"
        self.disk.mkdir()
        self.console, self.process = self.disk / "console", None

    def boot(self):
        """Turns the machine on. At a reboot systemd exits with 0, and the loop starts it again."""
        name, group = self.name, GROUP / self.name
        shell(f"""mkdir {group}; ip netns add {name}
            ip link add {name} type veth peer eth0 address 02:00:00:00:00:{self.number:02x} netns {name}
            ip link set {name} master switch up
            ip -n {name} address add {self.address}/24 dev eth0; ip -n {name} link set eth0 up""")
        loop = f"""while :; do
            echo 0 >$(mktemp -d -p {group} | tee group)/cgroup.procs; chmod 755 $(cat group)
            unshare --mount --pid --uts --ipc --cgroup --kill-child bash "$@"
        done"""
        arguments = [Path(__file__).with_name("boot.sh"), name, SITE, SSHD, QUICK_JAVA]
        with self.console.open("a") as log:
            command = ["nsenter", f"--net=/run/netns/{name}", "bash", "-ec", loop, "boot", *arguments]
            self.process = subprocess.Popen(command, cwd=self.disk, **CAPTURE | {"stdout": log})

    def kill(self):
        """Like a power cut: the cable goes first, so that no peer is told of a closed connection."""
        shell(f"ip link delete {self.name}; ip netns delete {self.name}")
        remove_group(GROUP / self.name)
        self.process.wait()
        self.process = None

    def cut(self, *addresses):
        """Its packets to these addresses go to a card that does not exist."""
        for address in addresses:
            shell(f"ip -n {self.name} neighbour replace {address} lladdr 02:00:00:00:00:ff dev eth0")

    def mend(self):
        shell(f"ip -n {self.name} neighbour flush dev eth0 nud permanent")

    def attempt(self, command):
        """Runs a shell command. The result has both outputs in `stdout`."""
        return subprocess.run(["ssh", f"root@{self.address}", command], **CAPTURE)

    def run(self, command):
        """Runs a shell command that must succeed, and returns its output."""
        done = self.attempt(command)
        assert done.returncode == 0, f"on {self.address}: {command}\n{done.stdout}"
        return done.stdout
