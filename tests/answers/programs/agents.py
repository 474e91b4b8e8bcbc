"""Asks a cluster of three agents with constant values, through HTTP, Python and commands."""

import json
import os
import socket
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from dataclasses import asdict
from pathlib import Path
from threading import Timer
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import yaml
from asking import ask, run_command, without

import priomon

METRICS = {
    "heat": {"unit": "degC", "bound": 5, "priority": "low"},
    "pinned": {"unit": "degC", "bound": 5, "priority": "low", "filter": "bounded"},
    "runq": {"unit": "per core", "bound": 1.5, "priority": "low", "scale": "log", "floor": 0.5},
    "queue": {"unit": "jobs", "bound": 10},
}
VALUES = {"idle": (45, 45, 0.1, 3), "calm": (49, 51, 0.7, 13), "busy": (69, 69, 3.5, 500)}
HOST_METRICS = "cpu,memory,network,storage,load,swap,temperature,battery,disk,gpu"
TOKEN = "5bf66975-d4c7-4bf5-bcc8-b8d8a82ea278"
READ_TOKEN = "0123456789abcdef" * 4
CONFIGURATION = {
    "rules": {"long_queue": {"metric": "queue", "above": 100, "for": "0s"}},
    "heartbeats": {"backup": {"every": "1d", "token": TOKEN}},
}
SETTLING_SECONDS = 65  # until no low-priority change can be waiting
# These depend on the time, the computer or the release, or are sentences for people.
INCIDENTAL = {
    *("age", "age_seconds", "since_seconds", "state_seconds", "unix_seconds", "seconds"),
    *("uptime", "days", "observed_seconds", "due_in_seconds", "response_seconds"),
    *("address", "target", "generation", "version", "release", "facts", "summaries"),
    *("cost", "filesystems", "text", "reason", "headline"),
}


def find_address(kind):
    with socket.socket(type=kind) as probe:
        probe.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{probe.getsockname()[1]}"


def start_agent(name, bind, seed, stack):
    """Start an agent, and return its process and its URL."""
    metrics = {}
    for (metric, definition), value in zip(METRICS.items(), VALUES[name], strict=True):
        file = Path(f"{name}.{metric}").resolve()
        file.write_text(str(value))
        metrics[metric] = definition | {"file": str(file), "silence": 3600}
    http = find_address(socket.SOCK_STREAM)
    settings = {"name": name, "bind": bind, "seeds": seed, "http": http, "state_dir": name}
    settings |= {"metrics": metrics, "tags": {"role": name}, "check_networks": "loopback"}
    settings |= {"disable": HOST_METRICS, "disable_health": "all", "log_level": "error"}
    settings["http_token_file"] = "http.token"
    Path(f"{name}.yaml").write_text(json.dumps(settings))
    command = [sys.executable, "-m", "priomon", "run", "--config", f"{name}.yaml"]
    process = stack.enter_context(subprocess.Popen(command))
    stack.callback(process.terminate)
    return process, f"http://{http}"


def wait_until(condition):
    for _ in range(180):
        with suppress(priomon.PriomonError):
            if condition():
                return
        time.sleep(1)
    raise TimeoutError


def read(path):
    headers = {"Authorization": f"Bearer {READ_TOKEN}"}
    with urlopen(Request(os.environ["PRIOMON_URL"] + path, headers=headers)) as response:
        return response.read().decode()


def get(path):
    try:
        return without(INCIDENTAL, json.loads(read(path)))
    except HTTPError as error:
        return error.code


def read_alerts():
    answer = get("/v1/alerts")  # a release may add a rule
    return answer | {"rules": {each["rule"]: each for each in answer["rules"]}}


def read_series():
    wanted = tuple(f"priomon_node_{name}" for name in ("up{", "state", *METRICS))
    lines = read("/metrics").splitlines()
    return dict(line.rsplit(" ", 1) for line in lines if line.startswith(wanted))


def list_picks(*conditions, **options):
    """Return all machines that `pick` chooses. It misses one of three once in 10^10 calls."""
    try:
        return " ".join(sorted({priomon.pick(*conditions, **options).name for _ in range(60)}))
    except priomon.PriomonError as error:
        return type(error).__name__


def list_objects(function):
    return without(INCIDENTAL, [asdict(each) for each in function()])


def ask_cluster():
    for metric in METRICS:
        ask(f"pick by {metric}", list_picks, by=metric)
    for condition in ("role=busy", "heat > 46", "heat > 99", "fog < 1"):
        ask(f"pick with {condition}", list_picks, condition, by="queue")

    checks = {"api": {"target": os.environ["PRIOMON_URL"] + "/healthz", "nodes": ["idle"]}}
    Path("cluster.yaml").write_text(json.dumps(CONFIGURATION | {"checks": checks}))
    run_command("apply cluster.yaml")
    run_command("alerts silence calm --for 1h")
    read(f"/ping/{TOKEN}/2")
    time.sleep(SETTLING_SECONDS)

    for route in ("nodes", "nodes/nobody", "overview", "silences", "checks"):
        ask(f"GET /v1/{route}", get, f"/v1/{route}")
    ask("GET /v1/alerts", read_alerts)
    ask("gaps in the history", lambda: get("/v1/history/calm?seconds=30")["gaps"])
    ask("period", lambda: get("/v1/status")["period_seconds"])
    ask("firewalls", lambda: {key: get("/v1/status")[key] for key in ("blocked", "relays")})
    ask("state in a query", lambda: run_command("query calm --json")["state"])
    ask("GET /metrics", read_series)
    ask("nodes()", list_objects, priomon.nodes)
    ask("checks()", list_objects, priomon.checks)
    ask("health()", priomon.health)
    ask("facts()", lambda: {name: [each.os, each.cores] for name, each in priomon.facts().items()})
    ask("priomon pick", run_command, "pick role=calm --by queue")
    ask("priomon export", lambda: without({"target"}, yaml.safe_load(run_command("export"))))


def stop_agent(process):
    """Stop an agent, and return the event that announces it."""
    Timer(5, process.terminate).start()
    event = next(event for event in priomon.events() if event.kind == "node left")
    return {"event": event.node, "states": {node.name: node.state for node in priomon.nodes()}}


def list_repeats():
    """Add a second rule for the long queue, and return the rule that each notice repeats."""
    rule = {"metric": "queue", "above": 400, "for": "0s", "severity": "critical"}
    Path("second.yaml").write_text(json.dumps({"rules": {"huge_queue": rule}}))
    run_command("apply second.yaml")
    wait_until(lambda: [each["state"] for each in read_queue_notices()] == ["firing"] * 2)
    notices = read_queue_notices()
    rules = {each["id"]: each["rule"] for each in notices}
    return {each["rule"]: rules.get(each.get("repeats")) for each in notices}


def read_queue_notices():
    return [each for each in get("/v1/overview")["notices"] if each["rule"].endswith("_queue")]


def explain_crash(name, process):
    """Kill an agent, and return how `why` dates its outage."""
    before = get(f"/v1/why/{name}")["why"]
    process.kill()
    wait_until(lambda: get(f"/v1/why/{name}")["why"]["state"] == "dead")
    after = get(f"/v1/why/{name}")["why"]
    return {
        "has an outage while it runs": "down_seconds" in before,
        "outage begins before the verdict": after["down_seconds"] > after["for_seconds"],
        "has the same key in the command": "down_seconds" in run_command(f"why {name} --json"),
    }


run_command("keygen cluster.key")
Path("http.token").touch(0o600)
Path("http.token").write_text(READ_TOKEN)
os.environ["PRIOMON_KEY_FILE"] = "cluster.key"
with ExitStack() as stack:
    binds = {name: find_address(socket.SOCK_DGRAM) for name in VALUES}
    agents = {name: start_agent(name, binds[name], binds["idle"], stack) for name in VALUES}
    os.environ["PRIOMON_URL"] = agents["idle"][1]
    wait_until(lambda: sum(all(node[by] >= 0 for by in METRICS) for node in priomon.nodes()) == 3)
    ask_cluster()
    ask("repeated notices", list_repeats)
    ask("events()", stop_agent, agents["busy"][0])
    ask("outage", explain_crash, "calm", agents["calm"][0])
