"""Applies the files in deploy/kubernetes to a real API server. No container runs."""

import json
import secrets
import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.ports import free_port
from tests.support.waiting import until

pytestmark = pytest.mark.kubernetes

FILES = Path(__file__).parents[2] / "deploy/kubernetes"


@pytest.fixture(scope="module")
def kubectl(tmp_path_factory):
    """Start etcd and an API server on loopback, and return a function that runs kubectl."""
    if not shutil.which("kube-apiserver"):
        pytest.skip("needs kube-apiserver, etcd and kubectl")
    folder, token = tmp_path_factory.mktemp("kubernetes"), secrets.token_hex(16)
    etcd, peers = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
    port = free_port()
    (folder / "tokens").write_text(f"{token},admin,1,system:masters\n")
    (folder / "config").touch()
    subprocess.run(["openssl", "genrsa", "-out", folder / "key"], check=True)
    servers = [
        f"etcd --listen-client-urls={etcd} --advertise-client-urls={etcd} "
        f"--listen-peer-urls={peers} --initial-advertise-peer-urls={peers} "
        f"--initial-cluster=default={peers}",
        f"kube-apiserver --etcd-servers={etcd} --bind-address=127.0.0.1 --secure-port={port} "
        "--advertise-address=127.0.0.1 --endpoint-reconciler-type=none --cert-dir=. "
        "--token-auth-file=tokens --service-cluster-ip-range=10.96.0.0/24 "
        "--service-account-key-file=key --service-account-signing-key-file=key "
        "--service-account-issuer=https://127.0.0.1",
    ]
    options = [f"--server=https://127.0.0.1:{port}", f"--token={token}", "--kubeconfig=config"]
    options += ["--certificate-authority=apiserver.crt", "--cache-dir=cache"]

    def run(*arguments):
        command = ["kubectl", *options, *arguments]
        return subprocess.run(command, cwd=folder, capture_output=True, text=True)

    with ExitStack() as stack:
        for line in servers:
            server = stack.enter_context(subprocess.Popen(line.split(), cwd=folder))
            stack.callback(server.kill)
        until(lambda: run("get", "--raw=/readyz").returncode == 0)
        yield run


@pytest.mark.parametrize(
    ("folder", "namespace", "kinds"),
    [
        (".", "priomon", "daemonset"),
        ("testbed", "priomon-lab", "deployment,statefulset"),
        ("experiment", "priomon-lab", "deployment,job"),
    ],
)
def test_api_server_accepts_the_files(kubectl, tmp_path, folder, namespace, kinds):
    files = shutil.copytree(FILES, tmp_path / "files") / folder
    for name in ("cluster.key", "http.token"):
        for base in ("files", "files/experiment"):
            (tmp_path / base / name).write_text("not a real secret")
    with (tmp_path / "files/experiment/kustomization.yaml").open("a") as file:
        file.write("    newName: registry.example/priomon\n")
    # A pod that the namespace's security standard would reject causes a warning.
    applied = kubectl("apply", f"--kustomize={files}", "--validate=strict", "--warnings-as-errors")
    assert applied.returncode == 0, applied.stderr

    def get(kinds):
        return json.loads(kubectl("get", kinds, "-n", namespace, "--output=json").stdout)["items"]

    [secret], [service] = get("secret"), get("service")
    templates = [each["spec"]["template"] for each in get(kinds)]
    assert len(templates) == len(kinds.split(","))
    assert service["spec"]["selector"] == templates[0]["metadata"]["labels"]
    assert len({template["spec"]["containers"][0]["image"] for template in templates}) == 1
    assert ("job.batch/run" in applied.stdout) == ("job" in kinds)
    for template in templates:
        assert template["spec"]["volumes"][0]["secret"]["secretName"] == secret["metadata"]["name"]
