"""A stand-in for the kubelet. It runs a pod of a rendered StatefulSet: command, variables, user, volumes and probes.

It knows only what the chart uses. This machine's /usr takes the place of both images, and resources have no limits.
A container is never restarted, so a crash or a failed liveness probe fails the test.
"""

import contextlib
import http.client
import os
import re
import shutil
import signal
import subprocess
import threading
import time
import uuid
from typing import Any

import network
from machines import QUICK_JAVA, SITE, shell

Object = dict[str, Any]
# The files of each Secret and ConfigMap.
Sources = dict[str, dict[str, str]]

PROGRAMS = SITE / "bin"
IMAGE_VARIABLES = {
    "PATH": "/opt/bin:/usr/sbin:/usr/bin",
    "JAVA_TOOL_OPTIONS": f"{QUICK_JAVA} -Xmx256m",
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_ACCESS_KEY_ID": "dummy",
    "AWS_SECRET_ACCESS_KEY": "dummy",
}
# Runs in the pod's future root. Each start has another boot id, as on another node.
IMAGE = f"""mkdir -p usr proc dev opt/bin
    cp -a /etc/alternatives /etc/java* /etc/ld.so.cache etc; cp -P /bin /lib* .
    mount --bind -o ro /usr usr; mount --bind -o ro {PROGRAMS} opt/bin
    mount -t proc proc proc; mount --bind etc/boot_id proc/sys/kernel/random/boot_id
    for device in dev/null dev/random dev/urandom; do touch $device; mount --bind /$device $device; done
    ln -s /proc/self/fd/1 dev/stdout"""


class Pod:
    """One name of a StatefulSet. Its claims and its log outlive a restart."""

    def __init__(self, stateful_set: Object, ordinal: int, sources: Sources) -> None:
        metadata, spec = stateful_set["metadata"], stateful_set["spec"]
        self.name = f"{metadata['name']}-{ordinal}"
        self.host = f"{self.name}.{spec['serviceName']}.{metadata['namespace']}.svc.cluster.local"
        self.zone = f"zone-{ordinal % 3}"
        self.spec, self.sources = spec["template"]["spec"], sources
        [self.container] = self.spec["containers"] + self.spec.get("initContainers", [])
        self.security = self.spec["securityContext"] | self.container["securityContext"]
        assert self.security["runAsUser"] != 0 and self.security["readOnlyRootFilesystem"]
        self.folder, self.log = SITE / self.name, SITE / f"{self.name}.log"
        self.claims = {
            it["metadata"]["name"]: SITE / f"{it['metadata']['name']}-{self.name}"
            for it in spec["volumeClaimTemplates"]
        }
        self.is_ready = False
        self.failure: str | None = None

    def variables(self) -> dict[str, str]:
        fields = {"metadata.name": self.name, "metadata.labels['topology.kubernetes.io/zone']": self.zone}
        return IMAGE_VARIABLES | {
            it["name"]: it["value"] if "value" in it else fields[it["valueFrom"]["fieldRef"]["fieldPath"]]
            for it in self.container["env"]
        }

    def as_user(self, command: list[str]) -> list[str]:
        user = "--reuid={runAsUser} --regid={runAsGroup} --groups={fsGroup}".format(**self.security)
        return ["setpriv", *user.split(), "--no-new-privs", "--bounding-set=-all", *command]

    def project(self) -> None:
        """Writes or updates the volumes of Secrets and ConfigMaps. One link switches all files of a volume."""
        for volume in self.spec["volumes"]:
            if not (source := volume.get("secret") or volume.get("configMap")):
                continue
            files = self.sources[source.get("secretName") or source["name"]]
            if "items" in source:
                files = {it["path"]: files[it["key"]] for it in source["items"]}
            folder = self.folder / volume["name"]
            old, new = list(folder.glob("..version-*")), folder / f"..version-{uuid.uuid4()}"
            new.mkdir(parents=True)
            for name, text in files.items():
                (new / name).write_text(text)
                (new / name).chmod(source.get("defaultMode", 0o644))
                os.chown(new / name, 0, self.security["fsGroup"])
                if not old:
                    (folder / name).symlink_to(f"..data/{name}")
            (folder / "..next").symlink_to(new.name)
            (folder / "..next").replace(folder / "..data")
            for version in old:
                shutil.rmtree(version)

    def mounts(self) -> list[str]:
        """Prepares the volumes, and returns the commands that mount them."""
        self.project()
        folders, writable = dict(self.claims), list(self.claims.values())
        for volume in self.spec["volumes"]:
            claim = volume.get("persistentVolumeClaim")
            folders[volume["name"]] = SITE / claim["claimName"] if claim else self.folder / volume["name"]
            if claim or "emptyDir" in volume:
                writable.append(folders[volume["name"]])
        for folder in writable:
            # Other pods may be writing to a shared claim.
            if folder in self.claims.values() or not folder.exists():
                shell(f"""mkdir -p {folder}/lost+found; cd {folder}
                    chgrp -R {self.security["fsGroup"]} .; chmod -R g+rwX .; chmod g+s .; chmod 700 lost+found""")
        return [
            f"mount --mkdir --bind -o {'ro' if it.get('readOnly') else 'rw'} {folders[it['name']]} .{it['mountPath']}"
            for it in self.container["volumeMounts"]
        ]

    def start(self, address: str) -> None:
        self.address, root = address, self.folder / "root"
        network.plug(address)
        (root / "etc").mkdir(parents=True)
        hosts = f"127.0.0.1 localhost\n{address} {self.host} {self.name}\n"
        for name, text in (network.RESOLVER | {"hosts": hosts, "boot_id": str(uuid.uuid4())}).items():
            (root / "etc" / name).write_text(text)
        steps = [f"hostname {self.name}; mount --bind {root} {root}; cd {root}", IMAGE, *self.mounts()]
        steps.append(f'mount -o remount,bind,ro {root}; exec chroot . "$@"')
        variables = self.variables()
        words = self.container["command"] + self.container.get("args", [])
        words = [re.sub(r"\$\$|\$\((\w+)\)", lambda it: variables[it[1]] if it[1] else "$", word) for word in words]
        enter = ["nsenter", f"--net=/run/netns/{address}", "unshare", "--mount", "--pid", "--uts", "--fork"]
        with self.log.open("a") as log:
            print(f"=== starts at {address}", file=log, flush=True)
            os.chown(self.log, self.security["runAsUser"], -1)
            command = [*enter, "sh", "-ec", "\n".join(steps), "sh", *self.as_user(words)]
            self.process = subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        child = ["pgrep", "--parent", str(self.process.pid), "--uid", str(self.security["runAsUser"])]
        while not (found := subprocess.run(child, capture_output=True).stdout):
            assert self.process.poll() is None, f"{self.name} has ended at once"
            time.sleep(0.05)
        self.pid, self.ending = int(found), threading.Event()
        threading.Thread(target=self.watch, args=[self.ending], daemon=True).start()

    def exec(self, *command: str, timeout: float = 120) -> subprocess.CompletedProcess[str]:
        """Like `kubectl exec`."""
        enter = ["nsenter", f"--target={self.pid}", "--mount", "--net", "--pid", "--uts", "--root", "--wd"]
        words = enter + self.as_user(list(command))
        return subprocess.run(words, env=self.variables(), input="", capture_output=True, text=True, timeout=timeout)

    def get(self, path: str, port: int = 7480, timeout: float = 5) -> tuple[int, str]:
        """The status and the body. The status is 0 if there is no answer."""
        try:
            with contextlib.closing(http.client.HTTPConnection(self.address, port, timeout)) as connection:
                connection.request("GET", path)
                response = connection.getresponse()
                return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)

    def passes(self, kind: str) -> bool:
        probe = self.container[kind]
        timeout = probe.get("timeoutSeconds", 1)
        if "httpGet" in probe:
            return 200 <= self.get(**probe["httpGet"], timeout=timeout)[0] < 400
        try:
            return self.exec(*probe["exec"]["command"], timeout=timeout).returncode == 0
        except subprocess.TimeoutExpired:
            return False

    def watch(self, ending: threading.Event) -> None:
        """Runs each probe at its period. The others begin when the startup probe has passed."""
        due = {kind: 0.0 for kind in self.container if kind.endswith("Probe")}
        failures = dict.fromkeys(due, 0)
        while True:
            kind = "startupProbe" if "startupProbe" in due else min(due, key=lambda it: due[it])
            passed = not ending.wait(due[kind] - time.monotonic()) and self.passes(kind)
            code = self.process.poll()
            if ending.is_set():
                return
            due[kind] = time.monotonic() + self.container[kind].get("periodSeconds", 10)
            failures[kind] = 0 if passed else failures[kind] + 1
            has_failed = failures[kind] >= self.container[kind].get("failureThreshold", 3)
            if code is not None:
                self.failure = f"{self.name} has ended with code {code}"
            elif kind == "readinessProbe":
                self.is_ready = passed or (self.is_ready and not has_failed)
            elif has_failed:
                self.failure = f"{self.name} has failed its {kind}"
            elif passed and kind == "startupProbe":
                del due[kind]

    def stop(self) -> int:
        """Like `kubectl delete pod`. Returns the exit code."""
        self.ending.set()
        self.is_ready = False
        pause = self.container["lifecycle"]["preStop"]["sleep"]["seconds"] if "lifecycle" in self.container else 0
        time.sleep(pause)
        os.kill(self.pid, signal.SIGTERM)
        code = self.process.wait(self.spec.get("terminationGracePeriodSeconds", 30) - pause)
        network.unplug(self.address)
        shutil.rmtree(self.folder)
        return code


def kill(pods: list[Pod]) -> None:
    """Like the loss of their nodes: all stop at one moment, and no peer is told of a closed connection."""
    for pod in pods:
        pod.ending.set()
        pod.is_ready = False
        os.kill(pod.pid, signal.SIGSTOP)
    for pod in pods:
        network.unplug(pod.address)
        os.kill(pod.pid, signal.SIGKILL)
        pod.process.send_signal(signal.SIGCONT)
        pod.process.wait()
        shutil.rmtree(pod.folder)
