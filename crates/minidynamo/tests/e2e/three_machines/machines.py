"""Machines made of namespaces, on one network.

The test first moves into namespaces of its own, where it is process 1 and plays the operator's computer. Its files are
in memory. So the kernel removes all processes, mounts and files when the test ends, however it ends.

Each machine has its own network, processes and mounts. It sees this machine's /etc, /usr and /var, but its changes go
to an overlay. The overlay outlives a kill, like a disk.
"""

import os
import shlex
import shutil
import signal
import subprocess
import sys

import stand_ins
from stand_ins import SITE

# If its parent dies, unshare dies too, and kills process 1 of the namespaces.
UNSHARE = ["setpriv", "--pdeathsig", "KILL", "unshare", "--mount", "--net", "--pid", "--uts", "--kill-child"]
PRIVATE = ("etc", "usr", "var")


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


def prepare_site(address, names, binary):
    """Creates the network, and gives this computer its address, host names and programs."""
    shell(f"""mount -t tmpfs -o mode=755 tmpfs {SITE}; mkdir {SITE}/bin {SITE}/own-bin
        ip link set lo up
        ip link add switch type bridge; ip address add {address}/24 dev switch; ip link set switch up""")
    hosts = {"localhost": "127.0.0.1"} | names
    (SITE / "hosts").write_text("".join(f"{address} {name}\n" for name, address in hosts.items()))
    shell(f"mount --bind {SITE}/hosts /etc/hosts")
    # Services may not see the checkout.
    script = shutil.copy(stand_ins.__file__, SITE)
    for name in stand_ins.PROGRAMS:
        program = SITE / "bin" / name
        program.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -IS {script} {name} "$@"\n')
        program.chmod(0o755)
    (SITE / "own-bin/minidynamo").symlink_to(binary)
    os.environ["PATH"] = f"{SITE}/own-bin:{stand_ins.PATH}:{os.environ['PATH']}"


class Machine:
    def __init__(self, address, shared=None):
        """`shared` maps places on the machine to folders of the site, like NFS."""
        self.address = address
        self.shared = shared or {}
        self.folder = SITE / address
        self.boots = 0
        (self.folder / "home").mkdir(parents=True)
        for name in PRIVATE:
            (self.folder / name).mkdir()
            (self.folder / f"{name}-work").mkdir()

    def boot(self):
        """Starts the machine, and the services that are enabled."""
        self.boots += 1
        number = int(self.address.split(".")[-1])
        self.cable = f"cable{number}-{self.boots}"
        steps = [
            f"mount -t overlay overlay -o lowerdir=/{name},upperdir={name},workdir={name}-work /{name}"
            for name in PRIVATE
        ]
        steps += [f"mkdir -p {place}; mount --bind {folder} {place}" for place, folder in self.shared.items()]
        script = "\n".join(steps) + f"""
            mount -t tmpfs -o mode=755 tmpfs /run; mkdir -p /run/systemd/system /run/lock
            hostname m{number}; echo '127.0.0.1 localhost m{number}' >/etc/hosts
            echo 'hosts: files' >/etc/nsswitch.conf
            rm -f /usr/sbin/policy-rc.d
            echo up
            # Process 1 must collect the services that end.
            while :; do sleep infinity & wait; done"""
        command = [*UNSHARE, "--mount-proc", "bash", "-ec", script]
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        self.process = subprocess.Popen(command, cwd=self.folder, text=True, **streams)
        line = self.process.stdout.readline()
        assert line == "up\n", line
        children = subprocess.check_output(["pgrep", "--parent", str(self.process.pid)], text=True)
        self.init = int(children)
        (self.folder / "init").write_text(str(self.init))
        shell(f"""ip link add {self.cable} type veth peer eth0 address 02:00:00:00:00:{number:02x} netns {self.init}
            ip link set {self.cable} master switch up""")
        self.run(f"ip link set lo up && ip address add {self.address}/24 dev eth0 && ip link set eth0 up")
        self.run("systemctl default")

    def kill(self):
        """Like a power cut: the cable goes first, so that no peer is told of a closed connection."""
        shell(f"ip link delete {self.cable}")
        os.kill(self.init, signal.SIGKILL)
        self.process.wait()

    def attempt(self, command):
        """Runs a shell command. The result has both outputs in `stdout`."""
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.run(stand_ins.on(self.address, command), text=True, errors="replace", **streams)

    def run(self, command):
        """Runs a shell command that must succeed, and returns its output."""
        done = self.attempt(command)
        assert done.returncode == 0, f"on {self.address}: {command}\n{done.stdout}"
        return done.stdout

    def journals(self):
        """The output of each service."""
        return {file.stem: file.read_text(errors="replace") for file in self.folder.glob("var/log/*.journal")}
