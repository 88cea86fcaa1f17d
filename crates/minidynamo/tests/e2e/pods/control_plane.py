"""Kubernetes on the loopback of the lab's own namespace: etcd, the API server, the scheduler and the controllers."""

import http.client
import json
import secrets
import ssl
import subprocess
import threading

import waiting
from machines import SITE, shell

CONTROLLERS = (
    "statefulset,disruption,serviceaccount,job,endpointslice,garbagecollector,namespace,"
    "persistentvolume-binder,pvc-protection,root-ca-cert-publisher"
)
ZONE = "topology.kubernetes.io/zone"
FOLDER = SITE / "control-plane"
TOKEN = secrets.token_hex()
_connections = threading.local()


def call(method, path, body=None):
    """The API server's answer, or None for an object that is gone or was replaced."""
    if not hasattr(_connections, "one"):
        context = ssl.create_default_context(cafile=FOLDER / "apiserver.crt")
        _connections.one = http.client.HTTPSConnection("127.0.0.1", 6443, context=context)
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind}
    try:
        _connections.one.request(method, path, body and json.dumps(body), headers)
        response = _connections.one.getresponse()
    except (OSError, http.client.HTTPException):
        # The server closes idle connections.
        _connections.one.close()
        _connections.one.request(method, path, body and json.dumps(body), headers)
        response = _connections.one.getresponse()
    answer = json.load(response)
    if response.status in (404, 409) or "metadata.uid" in answer.get("message", ""):
        return None
    assert response.status < 300, answer
    return answer


def items(path):
    return call("GET", path)["items"]


def create(path, name, labels=None, annotations=None, **fields):
    call("POST", path, {"metadata": {"name": name, "labels": labels, "annotations": annotations}, **fields})


def spawn(command):
    words = command.split()
    with (SITE / f"{words[0]}.log").open("w") as log:
        subprocess.Popen(words, cwd=FOLDER, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def start():
    """A feature gate gives each pod its node's zone, as Kubernetes does from 1.35 on."""
    FOLDER.mkdir()
    (FOLDER / "tokens").write_text(f"{TOKEN},admin,admin,system:masters\n")
    shell(f"""cd {FOLDER}; exec >/dev/null; openssl genrsa -out accounts.key 2048
        kubectl config set-cluster lab --server=https://127.0.0.1:6443 --certificate-authority=$PWD/apiserver.crt
        kubectl config set-credentials admin --token={TOKEN}
        kubectl config set-context lab --cluster=lab --user=admin; kubectl config use-context lab""")
    spawn("etcd --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379")
    spawn("""kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --cert-dir=.
        --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --service-cluster-ip-range=192.0.2.0/24
        --token-auth-file=tokens --authorization-mode=RBAC --service-account-issuer=lab
        --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key
        --disable-admission-plugins=TaintNodesByCondition --feature-gates=PodTopologyLabelsAdmission=true""")

    def is_ready():
        return subprocess.run(["kubectl", "get", "--raw=/readyz"], capture_output=True).returncode == 0

    waiting.until(is_ready, "the API server", seconds=180, pause=0.5)
    client = f"--kubeconfig={SITE}/.kube/config --secure-port=0 --leader-elect=false"
    spawn(f"kube-controller-manager {client} --controllers={CONTROLLERS}")
    spawn(f"kube-scheduler {client}")
    create(
        "/apis/storage.k8s.io/v1/storageclasses",
        "zonal",
        annotations={"storageclass.kubernetes.io/is-default-class": "true"},
        provisioner="lab.example/zonal",
        volumeBindingMode="WaitForFirstConsumer",
        allowVolumeExpansion=True,
    )


def add_node(name):
    """The first letter of its name is its zone."""
    room = {"cpu": "16", "memory": "64Gi", "pods": "100"}
    labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", ZONE: name[0]}
    status = {"capacity": room, "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}]}
    create("/api/v1/nodes", name, labels, status=status)


def provision_volumes():
    """Does the work of a storage driver: a claim gets a volume in the zone that the scheduler has chosen for it."""
    for claim in items("/api/v1/persistentvolumeclaims"):
        metadata, spec = claim["metadata"], claim["spec"]
        node = metadata.get("annotations", {}).get("volume.kubernetes.io/selected-node")
        if node is None or "volumeName" in spec:
            continue
        in_zone = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [node[0]]}]}
        volume = {
            "capacity": spec["resources"]["requests"],
            "accessModes": spec["accessModes"],
            "storageClassName": "zonal",
            "claimRef": {it: metadata[it] for it in ("namespace", "name", "uid")},
            "csi": {"driver": "lab.example", "volumeHandle": metadata["uid"]},
        }
        if spec["accessModes"] == ["ReadWriteOnce"]:
            volume["nodeAffinity"] = {"required": {"nodeSelectorTerms": [in_zone]}}
        create("/api/v1/persistentvolumes", metadata["uid"], spec=volume)


def define_kind(kind):
    """Stands in for a definition of the Prometheus Operator, and accepts any fields."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": "monitoring.coreos.com",
        "scope": "Namespaced",
        "names": {"kind": kind, "plural": f"{kind.lower()}s"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    name = f"{kind.lower()}s.monitoring.coreos.com"
    create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", name, spec=spec)
