"""The deployment files parse, and use only settings, commands, ports and series that exist.

docs/getting-started/platforms.md lists the platforms on which the files were also run.
"""

import json
import os
import re
import shlex
import socket
import subprocess
import sys
from pathlib import Path
from typing import Any

import click
import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families

from priomon.command import main as priomon_cli
from priomon_core.state.identity import Address
from priomon_lab.cli.main import main as lab_cli
from priomon_monitor.checks.prometheus import check_families
from priomon_node.cli import main as node_cli
from priomon_node.measure.samples import this_machine
from priomon_node.network.keys import Key, write_key
from priomon_node.settings.agent import OTHER_VARIABLES, PREFIX, READERS, load
from priomon_node.settings.default_paths import DEFAULT_URL, local_agent_url
from priomon_node.settings.values import GOSSIP_PORT, HTTP_PORT
from priomon_node.web import prometheus
from tests.support.orchestrator_process import read_until
from tests.support.sample_status import publish_status, sample_check
from tests.support.virtual_cluster import VirtualCluster, VirtualLoop

ROOT = Path(__file__).parents[2]
DEPLOY = ROOT / "deploy"
FILES = sorted(
    path
    for path in [*ROOT.glob("docker-compose*.yml"), ROOT / "Dockerfile", *DEPLOY.rglob("*")]
    if path.is_file() and path.suffix != ".pyc"
)
COMPOSE = ["docker-compose.yml", "docker-compose.loss.yml", "deploy/swarm/stack.yml"]
CLIS: dict[str, click.Group] = {
    "priomon": priomon_cli,
    "priomon_node": node_cli,
    "priomon_lab": lab_cli,
}


def read_yaml(name: str) -> Any:
    return yaml.safe_load((ROOT / name).read_text("utf-8"))


def services(name: str) -> dict[str, Any]:
    found: dict[str, Any] = read_yaml(name)["services"]
    return found


def unit() -> list[tuple[str, str]]:
    """Return the directives of the systemd unit."""
    text = (DEPLOY / "systemd/priomon.service").read_text("utf-8").replace("\\\n", " ")
    lines = [line for line in text.splitlines() if line and not line.startswith(("#", "["))]
    return [(key, value) for key, _, value in (line.partition("=") for line in lines)]


def daemon_set() -> dict[str, Any]:
    found: dict[str, Any] = read_yaml("deploy/kubernetes/daemonset.yaml")["spec"]["template"][
        "spec"
    ]
    return found


def environments() -> dict[str, dict[str, str]]:
    """Return the agent's environment variables for each kind of deployment."""
    from_unit = dict(
        word.split("=", 1)
        for key, value in unit()
        if key == "Environment"
        for word in shlex.split(value)
    )
    (container,) = daemon_set()["containers"]
    return {
        "compose": services("docker-compose.yml")["node"]["environment"],
        "swarm": services("deploy/swarm/stack.yml")["node"]["environment"],
        "systemd": from_unit,
        "kubernetes": {
            each["name"]: each.get("value", "placeholder").replace("$(HOST_ADDRESS)", "10.0.0.1")
            for each in container["env"]
        },
    }


def command_lines() -> list[tuple[str, str, list[str]]]:
    """Return the source, program and arguments of each command in the deployment files."""
    found = []
    for name in COMPOSE:
        for title, service in services(name).items():
            if name == "docker-compose.loss.yml":  # it overrides the main file
                service = services("docker-compose.yml")[title] | service
            if "command" in service and title not in ("key", "priomon"):
                entrypoint = " ".join(service.get("entrypoint", ["priomon"]))
                program = re.findall(r"(?<!/)\bpriomon\w*", entrypoint)[0]
                fixed = service.get("entrypoint", [])[4:]  # after `sh -c SCRIPT NAME`
                found.append((f"{name}: {title}", program, fixed + service["command"]))
            if "test" in service.get("healthcheck", {}):
                found.append((f"{name}: {title}", *split(service["healthcheck"]["test"])))
    found.append(("systemd", *split(shlex.split(dict(unit())["ExecStart"]))))
    dockerfile = (ROOT / "Dockerfile").read_text("utf-8")
    (health,), (program,), (subcommand,) = (
        re.findall(rf"^{word} (\[.*\])$", dockerfile, re.MULTILINE)
        for word in ("HEALTHCHECK .* CMD", "ENTRYPOINT", "CMD")
    )
    found += [
        ("Dockerfile: health", *split(json.loads(health))),
        ("Dockerfile", *json.loads(program), json.loads(subcommand)),
    ]
    for title, service in services("deploy/swarm/experiment.yml").items():
        found.append((f"swarm: {title}", *split(service["entrypoint"] + service["command"])))
    for name in ("deployment", "job"):
        pod = read_yaml(f"deploy/kubernetes/experiment/{name}.yaml")["spec"]["template"]["spec"]
        (container,) = pod["containers"]
        found.append((f"kubernetes: {name}", *split(container["command"] + container["args"])))
    script = services("docker-compose.yml")["key"]["command"][0]
    found += [
        ("docker-compose.yml: key", *split(words.split()))
        for words in re.findall(r"priomon [\w. -]+", script)
    ]
    return found


def split(words: list[str]) -> tuple[str, list[str]]:
    """Split a command line into the PrioMon program and its arguments."""
    start = next(i for i, word in enumerate(words) if word in CLIS)
    return words[start], words[start + 1 :]


@pytest.mark.verify
def test_image_precompiles_the_modules_of_the_health_check_and_the_agents(tmp_path: Path) -> None:
    command = re.search(
        r"^RUN (export PYTHONDONTWRITEBYTECODE= (?:.*\\\n)*.*)",
        (ROOT / "Dockerfile").read_text("utf-8"),
        re.MULTILINE,
    )
    assert command
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))  # bound, but not listening
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        environment = os.environ | {
            "PATH": path,
            "PYTHONPYCACHEPREFIX": str(tmp_path),
            "PYTHONDONTWRITEBYTECODE": "1",
            "PRIOMON_URL": url,
        }
        subprocess.run(
            command[1], shell=True, check=True, cwd=ROOT, env=environment, capture_output=True
        )
        kept = {*tmp_path.rglob("*.pyc")}
        assert subprocess.run(
            ["priomon", "healthcheck"],
            env=environment | {"PYTHONDONTWRITEBYTECODE": ""},
            capture_output=True,
        ).returncode
    write_key(key := tmp_path / "key", Key.generate())
    options = ["--bind=127.0.0.1:0", "--http=127.0.0.1:0", f"--http-command-token-file={key}"]
    options += [f"--key-file={key}", f"--state-dir={tmp_path}/state", "--disable-health=all"]
    for program in (["priomon", "run"], ["python", "-m", "priomon_lab", "agent"]):
        with subprocess.Popen(
            [*program, *options],
            env=environment | {"PYTHONDONTWRITEBYTECODE": ""},
            stderr=subprocess.PIPE,
            text=True,
        ) as agent:
            read_until(agent, "serving HTTP")
            agent.kill()
    assert {*tmp_path.rglob("*.pyc")} == kept != set()


@pytest.mark.parametrize("path", FILES, ids=lambda path: str(path.relative_to(ROOT)))
def test_file_parses_and_uses_only_known_variables(path: Path) -> None:
    text = path.read_text("utf-8")
    if path.suffix in (".yml", ".yaml"):
        assert yaml.safe_load(text)
    if path.suffix == ".json":
        assert json.loads(text)
    variables = set(re.findall(rf"\b{PREFIX}[A-Z_]+", text))
    assert {
        name
        for name in variables - set(OTHER_VARIABLES)
        if name.removeprefix(PREFIX).lower() not in READERS
    } == set()


@pytest.mark.parametrize("deployment", environments())
def test_agent_accepts_the_deployed_settings(deployment: str) -> None:
    environment = environments()[deployment]
    settings, origins = load({}, environment)
    assert {place for place in origins.values() if place != "default"} == {
        f"environment {name}"
        for name in environment
        if name.startswith(PREFIX) and name not in OTHER_VARIABLES
    }
    if deployment != "systemd":
        # A pod has the machine's interfaces.
        host = "10.0.0.1" if deployment == "kubernetes" else "0.0.0.0"
        assert (settings.bind, settings.http) == (
            Address(host, GOSSIP_PORT),
            Address(host, HTTP_PORT),
        )
        assert local_agent_url(environment) == (
            f"http://{settings.http}" if deployment == "kubernetes" else DEFAULT_URL
        )
    # These run the agent with a memory limit, which must not be taken for the machine's memory.
    if deployment in ("systemd", "kubernetes", "swarm"):
        assert settings.scope == "machine"


def test_kubernetes_settings_accept_ipv6_and_long_node_names() -> None:
    name = "ip-10-0-0-1.compute.a-region-with-a-long-name.department.example.org"
    given = {
        key: value.replace("10.0.0.1", "fd00::7")
        for key, value in environments()["kubernetes"].items()
    } | {"PRIOMON_NAME": name}
    settings, _ = load({}, given)
    assert (settings.name, settings.bind, local_agent_url(given)) == (
        "ip-10-0-0-1",
        Address("fd00::7", GOSSIP_PORT),
        "http://[fd00::7]:7947",
    )


@pytest.mark.parametrize(("where", "program", "words"), command_lines())
def test_deployed_commands_and_options_exist(where: str, program: str, words: list[str]) -> None:
    subcommand, *rest = words
    assert subcommand in CLIS[program].commands, f"{where}: there is no command {subcommand}"
    command = CLIS[program].commands[subcommand]
    # This raises an error for unknown options.
    given, left, _ = command.make_parser(click.Context(command)).parse_args(list(rest))
    assert set(given) >= {
        param.name for param in command.params if isinstance(param, click.Argument)
    }
    assert left == []


def test_command_lines_are_found() -> None:
    assert {words[0] for *_, words in command_lines()} == {
        "run",
        "sweep",
        "up",
        "agent",
        "cluster",
        "orchestrate",
        "healthcheck",
        "keygen",
    }


@pytest.mark.parametrize("name", COMPOSE)
def test_compose_file_works_with_compose_v1_and_v2(name: str) -> None:
    assert set(read_yaml(name)) <= {"services", "networks", "volumes", "secrets", "version"}
    for service in services(name).values():
        assert "start_interval" not in service.get("healthcheck", {})
        assert "develop" not in service


def test_compose_labels_its_folders_for_selinux() -> None:
    volumes = [v for service in services("docker-compose.yml").values() for v in service["volumes"]]
    options = [volume.rpartition(":")[2] for volume in volumes if volume.startswith("./")]
    assert set(options) == {"z", "ro,z"}


def test_python_has_no_upper_limit() -> None:
    assert re.search(r"(?m)^python_requires = >=[\d.]+$", (ROOT / "setup.cfg").read_text("utf-8"))


def test_compose_replicas_match_the_scenario() -> None:
    compose = services("docker-compose.yml")
    (scenario,) = (
        word for word in compose["orchestrator"]["command"] if word.startswith("scenarios/")
    )
    nodes = read_yaml(scenario)["nodes"]
    assert compose["node"]["deploy"]["replicas"] == f"${{AGENTS:-{nodes}}}"
    assert compose["sweep"]["command"] == [compose["sweep"]["environment"]["PRIOMON_LAB_SWEEP"]]
    sizes = read_yaml(*compose["sweep"]["command"])["sweep"]["grid"]["nodes"]
    assert nodes == max(sizes)


def test_compose_agents_have_one_address_to_announce() -> None:
    """On two networks, an agent announces the wrong address if its seed resolves slowly."""
    compose = services("docker-compose.yml")
    assert not any("networks" in service for service in compose.values())
    assert compose["node"]["environment"]["PRIOMON_SEEDS"] == "node"


def test_ports_users_and_images_agree() -> None:
    dockerfile = (ROOT / "Dockerfile").read_text("utf-8")
    assert f"\nEXPOSE {GOSSIP_PORT}/udp {HTTP_PORT}\n" in dockerfile
    (user,) = re.findall(r"^USER (\d+)$", dockerfile, re.MULTILINE)
    assert f"useradd --uid {user} " in dockerfile

    pod = daemon_set()
    (container,) = pod["containers"]
    assert [(port["name"], port["containerPort"]) for port in container["ports"]] == [
        ("gossip", GOSSIP_PORT),
        ("http", HTTP_PORT),
    ]
    service = read_yaml("deploy/kubernetes/service.yaml")
    assert [(port["name"], port["port"]) for port in service["spec"]["ports"]] == [
        ("gossip", GOSSIP_PORT),
        ("http", HTTP_PORT),
    ]
    assert {each["name"]: each.get("value") for each in container["env"]}[
        "PRIOMON_SEEDS"
    ] == service["metadata"]["name"]
    assert {
        str(pod["securityContext"][name]) for name in ("runAsUser", "runAsGroup", "fsGroup")
    } == {user}

    swarm = services("deploy/swarm/stack.yml")["node"]
    assert {secret["uid"] for secret in swarm["secrets"]} == {user}
    lossy = services("docker-compose.loss.yml")["node"]["entrypoint"][2]
    assert f"--reuid {user} --regid {user}" in lossy
    assert f"--dport {GOSSIP_PORT} " in lossy

    images = {service["image"] for service in services("docker-compose.yml").values()}
    assert images == {"priomon-compose"}  # it lacks the scenarios that other deployments need
    assert {swarm["image"], container["image"]} == {"priomon"}
    assert "\nFROM priomon-compose\n" in (DEPLOY / "loss/Dockerfile").read_text("utf-8")
    (scrape,) = read_yaml("deploy/prometheus/prometheus.yml")["scrape_configs"]
    assert {
        target.partition(":")[2] for each in scrape["static_configs"] for target in each["targets"]
    } == {str(HTTP_PORT)}


def test_image_has_every_package() -> None:
    copied = re.findall(r"(?m)^COPY (priomon\w*) \1$", (ROOT / "Dockerfile").read_text("utf-8"))
    assert set(copied) == {path.parent.name for path in ROOT.glob("priomon*/__init__.py")}


def test_image_installs_the_sim_extra() -> None:
    assert "'.[sim]'" in (ROOT / "Dockerfile").read_text("utf-8")


def test_dockerignore_keeps_the_files_that_the_image_needs() -> None:
    sent = {
        line[1:]
        for line in (ROOT / ".dockerignore").read_text("utf-8").splitlines()
        if line.startswith("!")
    }
    assert {"constraints.txt", "pyproject.toml", "setup.cfg", "priomon_*", "scenarios"} <= sent
    assert all(list(ROOT.glob(pattern)) for pattern in sent)


def scraped() -> str:
    """Return the /metrics page of an agent after its first sample."""
    loop = VirtualLoop()
    cluster = VirtualCluster(loop)
    cluster.start("n0")
    cluster.wait(1)
    loop.close()
    agent = cluster.agents["n0"]
    publish_status(agent, "n0")
    checks = [sample_check("shop", "db:5432", node="n0")]
    return "".join(
        prometheus.render_chunks(agent, agent.counters, this_machine(), check_families(checks))
    )


def rules() -> list[dict[str, Any]]:
    return [
        rule
        for group in read_yaml("deploy/prometheus/priomon.rules.yml")["groups"]
        for rule in group["rules"]
    ]


def dashboard() -> list[str]:
    """Return all queries of the Grafana dashboard."""
    found = json.loads((DEPLOY / "grafana/priomon.json").read_text("utf-8"))
    panels = [target["expr"] for panel in found["panels"] for target in panel["targets"]]
    return [
        *panels,
        *(
            entry["query"]["query"]
            for entry in found["templating"]["list"]
            if entry["type"] == "query"
        ),
    ]


def test_recording_rules_match_their_uses() -> None:
    expressions = " ".join([*dashboard(), *(rule["expr"] for rule in rules())])
    assert set(re.findall(r"\w+:\w+:\w+", expressions)) == {
        rule["record"] for rule in rules() if "record" in rule
    }


# Tests of the alerts are in test_alerts.py.
def test_dashboard_queries_only_exported_series() -> None:
    samples = [
        sample for family in text_string_to_metric_families(scraped()) for sample in family.samples
    ]
    labels = {sample.name: set(sample.labels) | {"instance"} for sample in samples}
    for expression in dashboard():
        names = re.findall(r"\bpriomon_\w+", expression)
        assert set(names) <= set(labels), expression
        known = set().union(*(labels[name] for name in names))
        grouped = re.findall(r"by \(([\w, ]+)\)", expression)
        selected = re.findall(r"(\w+)(?:=|!=|=~|!~)\"", expression)
        assert {*selected, *(label for group in grouped for label in group.split(", "))} <= known, (
            expression
        )


@pytest.mark.parametrize(
    ("policy", "old_version", "called"),
    [
        (None, "", "priomon up --service"),
        (0, "", "priomon up --service"),
        (104, "", "priomon up --service"),
        (101, "", ""),
        (None, "0.1.0", "systemctl try-restart priomon"),
        (101, "0.1.0", ""),
    ],
)
def test_debian_package_obeys_the_service_policy(
    tmp_path: Path, policy: int | None, old_version: str, called: str
) -> None:
    places = {
        "/opt/priomon/bin/python": "true",
        "/run/systemd/system": str(tmp_path),
        "/usr/sbin/policy-rc.d": str(tmp_path / "policy"),
        "/etc/systemd/system": str(tmp_path),
    }
    (tmp_path / "priomon.service").write_text("by hand")
    script = (DEPLOY / "debian/postinst").read_text("utf-8")
    for place, instead in places.items():
        script = script.replace(place, instead)
    stubs = {
        "priomon": f'echo "priomon $*" >> {tmp_path}/called',
        "systemctl": f'echo "systemctl $*" >> {tmp_path}/called',
    }
    for name, body in (stubs | ({} if policy is None else {"policy": f"exit {policy}"})).items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "called").touch()
    subprocess.run(
        ["sh", "-c", script, "postinst", "configure", old_version],
        env={"PATH": f"{tmp_path}:/usr/bin:/bin"},
        check=True,
    )
    assert (tmp_path / "called").read_text().strip() == called
    if "up --service" in called:  # which replaces the unit
        assert (tmp_path / "priomon.service.dpkg-old").read_text() == "by hand"
