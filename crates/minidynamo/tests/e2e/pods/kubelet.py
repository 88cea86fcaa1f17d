"""A stand-in for the kubelets of all nodes. It starts and stops the pods that Kubernetes assigns, and reports on them.

Like a real one, it keeps the grace period with which a pod's deletion began.
"""

import http.server
import json
import shutil
import signal
import ssl
import threading
import time

import network
from container import Container
from control_plane import FOLDER, call, items
from machines import SITE
from volumes import Volumes

BEGUN = time.monotonic()
RESTART_SECONDS = 5
UPDATE_FILES_SECONDS = 3


def say(text):
    print(f"[{time.monotonic() - BEGUN:5.1f} s] {text}", flush=True)


class Pod(threading.Thread):
    def __init__(self, kubelet, record):
        super().__init__(daemon=True)
        self.kubelet, self.metadata, self.spec = kubelet, record["metadata"], record["spec"]
        self.name, self.node = self.metadata["name"], self.spec["nodeName"]
        namespace = self.metadata["namespace"]
        self.host = f"{self.name}.{self.spec.get('subdomain', 'pod')}.{namespace}.svc.cluster.local"
        self.path = f"/api/v1/namespaces/{namespace}/pods/{self.name}"
        self.address = kubelet.next_addresses.pop(self.name, None) or next(kubelet.unused_addresses)
        self.folder = SITE / self.metadata["uid"]
        self.log = SITE / f"{self.name}-{self.address}.log"
        self.volumes = Volumes(self)
        self.container, self.is_ready, self.is_lost = None, False, False
        self.deleted, self.grace_seconds = threading.Event(), 0

    def report(self, phase, is_ready=False):
        if is_ready != self.is_ready:
            say(f"{self.name} is {'ready' if is_ready else 'no longer ready'}")
        self.is_ready = is_ready
        now = time.strftime("%FT%TZ", time.gmtime())
        status = {
            "phase": phase,
            "podIP": self.address,
            "podIPs": [{"ip": self.address}],
            "conditions": [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}],
        }
        call("PATCH", f"{self.path}/status", {"metadata": {"uid": self.metadata["uid"]}, "status": status})

    def run(self):
        if self.kubelet.runs_containers:
            network.plug(self.address)
            self.run_containers()
            self.deleted.wait()
            if not self.is_lost:
                network.unplug(self.address)
            shutil.rmtree(self.folder, ignore_errors=True)
        else:
            is_job = self.spec["restartPolicy"] == "Never"
            self.report("Succeeded" if is_job else "Running", is_ready=not is_job)
            self.deleted.wait()
        if not self.is_lost:
            say(f"{self.name} has stopped")
            call("DELETE", self.path, {"gracePeriodSeconds": 0, "preconditions": {"uid": self.metadata["uid"]}})

    def run_containers(self):
        [main] = self.spec["containers"]
        self.report("Pending")
        while not self.volumes.prepare() or (self.node, main["image"]) in self.kubelet.unpullable:
            if self.deleted.wait(1):
                return
        if self.spec["restartPolicy"] == "Never":
            succeeded = all(self.run_container(it) == 0 for it in [*self.spec.get("initContainers", []), main])
            self.report("Succeeded" if succeeded else "Failed")
            return
        while not self.deleted.is_set():
            code = self.run_container(main)
            if not self.deleted.is_set():
                self.kubelet.crashes.append(f"{self.name} has ended with code {code}")
                self.report("Running")
                self.deleted.wait(RESTART_SECONDS)

    def run_container(self, spec):
        """Returns the exit code."""
        self.container = container = Container(self, spec, self.kubelet.programs_of(spec["image"]))
        # The wrapper of kubectl reads this.
        access = {"exec": container.inside([]), "log": str(self.log), "address": self.address}
        (SITE / f"{self.name}.json").write_text(json.dumps(access))
        self.report("Running")
        threading.Thread(target=self.probe, args=[container], daemon=True).start()
        updated = time.monotonic()
        while container.runs() and not self.deleted.wait(0.2):
            if time.monotonic() > updated + UPDATE_FILES_SECONDS:
                self.volumes.update_files()
                updated = time.monotonic()
        container.stop(self.grace_seconds)
        return container.process.returncode

    def probe(self, container):
        """Runs each probe at its period. The others begin when the startup probe has passed."""
        due = {kind: 0.0 for kind in container.spec if kind.endswith("Probe")}
        failures = dict.fromkeys(due, 0)
        while due:
            kind = "startupProbe" if "startupProbe" in due else min(due, key=due.get)
            probe = container.spec[kind]
            time.sleep(max(0, due[kind] - time.monotonic()))
            due[kind] = time.monotonic() + probe["periodSeconds"]
            passed = container.runs() and container.passes(kind)
            if not container.runs() or self.is_lost:
                return
            failures[kind] = 0 if passed else failures[kind] + 1
            has_failed = failures[kind] >= probe["failureThreshold"]
            if kind == "readinessProbe":
                if has_failed if self.is_ready else passed:
                    self.report("Running", passed)
            elif has_failed and not self.deleted.is_set():
                container.stop(probe.get("terminationGracePeriodSeconds", self.spec["terminationGracePeriodSeconds"]))
            elif passed and kind == "startupProbe":
                del due[kind]


class Kubelet:
    def __init__(self, runs_containers):
        """Without containers, each pod is ready or done at once, and stops at once."""
        self.runs_containers = runs_containers
        self.pods, self.crashes = {}, []
        self.unused_addresses = iter(network.ADDRESSES)
        # By the pod's name, for its next start.
        self.next_addresses = {}
        # Pairs of a node and an image.
        self.unpullable = set()
        self.nodes_off = set()

    def serve_logs(self) -> None:
        """The API server asks for /containerLogs/NAMESPACE/POD/CONTAINER."""
        kubelet = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                [pod] = [it for it in kubelet.pods.values() if it.name == self.path.split("/")[3]]
                self.send_response(200)
                self.end_headers()
                self.wfile.write(pod.log.read_bytes())

        server = http.server.HTTPServer(("127.0.0.1", 10250), Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(FOLDER / "apiserver.crt", FOLDER / "apiserver.key")
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def programs_of(self, image):
        """A tag stands for the binary under test, unless the lab has a folder for it."""
        own = SITE / "images" / image.rpartition(":")[2]
        return own if own.exists() else SITE / "bin"

    def follow_api_server(self):
        records = {it["metadata"]["uid"]: it for it in items("/api/v1/pods") if "nodeName" in it["spec"]}
        for uid, record in records.items():
            if uid not in self.pods and record["spec"]["nodeName"] not in self.nodes_off:
                pod = Pod(self, record)
                self.pods = self.pods | {uid: pod}
                pod.start()
        for uid, pod in self.pods.items():
            metadata = records[uid]["metadata"] if uid in records else {"deletionGracePeriodSeconds": 0}
            if "deletionGracePeriodSeconds" in metadata and not pod.deleted.is_set():
                say(f"Kubernetes deletes {pod.name}")
                pod.grace_seconds = metadata["deletionGracePeriodSeconds"]
                pod.deleted.set()

    def lose(self, pods):
        """As if their nodes were off: all stop at one moment, and no peer is told of a closed connection."""
        for pod in pods:
            pod.is_lost = True
            if pod.container:
                pod.container.signal(signal.SIGSTOP)
        for pod in pods:
            if self.runs_containers:
                network.unplug(pod.address)
            pod.deleted.set()
            if pod.container:
                pod.container.signal(signal.SIGKILL)
                pod.container.process.send_signal(signal.SIGCONT)
        for pod in pods:
            pod.join()
            pod.report("Running")
