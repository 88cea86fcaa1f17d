"""Kubernetes on loopback: etcd, the API server, the scheduler and some controllers. Its nodes are only records."""

import contextlib
import json
import secrets
import socket
import subprocess
import time

from programs import Refused, run

CONTROLLERS = "statefulset,disruption,serviceaccount,job,endpointslice,persistentvolume-binder,garbagecollector"
ZONE = "topology.kubernetes.io/zone"


def kubectl(*arguments, stdin=""):
    return run("kubectl", *arguments, stdin=stdin)


def get(*what):
    return json.loads(kubectl("get", *what, "--output=json"))


def create(kind, name, labels=None, version="v1", **fields):
    record = {"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": labels}, **fields}
    kubectl("create", "--filename=-", stdin=json.dumps(record))


def wait_for(condition):
    deadline, error = time.monotonic() + 120, None
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except Refused as refused:
            error = refused
        time.sleep(0.2)
    raise TimeoutError(kubectl("get", "events")) from error


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


@contextlib.contextmanager
def process(folder, *command):
    with (folder / f"{command[0]}.log").open("w") as log:
        child = subprocess.Popen(command, cwd=folder, stdout=log, stderr=log)
    try:
        yield
    finally:
        child.kill()
        child.wait()


@contextlib.contextmanager
def control_plane(folder):
    port, *others = free_ports(3)
    etcd, peers = (f"http://127.0.0.1:{it}" for it in others)
    token = secrets.token_hex()
    (folder / "tokens").write_text(f"{token},admin,admin,system:masters\n")
    run("openssl", "genrsa", "-out", folder / "accounts.key", "2048")
    authority = f"--certificate-authority={folder}/apiserver.crt"
    kubectl("config", "set-cluster", "test", f"--server=https://127.0.0.1:{port}", authority)
    kubectl("config", "set-credentials", "admin", f"--token={token}")
    kubectl("config", "set-context", "test", "--cluster=test", "--user=admin")
    kubectl("config", "use-context", "test")
    with contextlib.ExitStack() as stack:

        def start(command):
            stack.enter_context(process(folder, *command.split()))

        start(f"""etcd --listen-client-urls={etcd} --advertise-client-urls={etcd} --listen-peer-urls={peers}
            --initial-advertise-peer-urls={peers} --initial-cluster=default={peers}""")
        start(f"""kube-apiserver --etcd-servers={etcd} --bind-address=127.0.0.1 --secure-port={port} --cert-dir=.
            --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --service-cluster-ip-range=192.0.2.0/24
            --token-auth-file=tokens --authorization-mode=RBAC --service-account-issuer=test
            --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key
            --disable-admission-plugins=TaintNodesByCondition --feature-gates=PodTopologyLabelsAdmission=true""")
        wait_for(lambda: kubectl("get", "--raw=/readyz"))
        client = "--kubeconfig=kubeconfig --secure-port=0 --leader-elect=false"
        start(f"kube-controller-manager {client} --controllers={CONTROLLERS}")
        start(f"kube-scheduler {client}")
        yield


def add_node(name, zone):
    """Adds a node, and volumes for a server and for ZooKeeper."""
    room = {"cpu": "16", "memory": "64Gi", "pods": "100"}
    create("Node", name, {"kubernetes.io/hostname": name, ZONE: zone}, status={"capacity": room})
    for volume in [f"{name}-1", f"{name}-2"]:
        disk = {"driver": "none.example", "volumeHandle": volume}
        spec = {"capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"], "csi": disk}
        create("PersistentVolume", volume, spec=spec)


def report(pod, ready):
    """Reports a running pod, as its kubelet would."""
    status = {"phase": "Running", "podIP": "198.51.100.1", "conditions": [{"type": "Ready", "status": str(ready)}]}
    kubectl("patch", "pod", pod, "--subresource=status", "--patch", json.dumps({"status": status}))


def evict(namespace, pod):
    eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
    kubectl("create", f"--raw=/api/v1/namespaces/{namespace}/pods/{pod}/eviction", "--filename=-", stdin=eviction)
