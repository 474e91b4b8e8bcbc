"""Asks the simulator about purposes, the tree, `why` and `incidents`.

These describe the built-in protocol, which a release may retime, so only keys and outcomes are
compared.
"""

from pathlib import Path

import yaml
from asking import ask, list_keys, run_command

import priomon_sim as sim

SCENARIO = {
    "defaults": "agent",
    "duration": "90 s",
    "groups": {"office": {"count": 3}, "shops": {"count": 2, "reaches": "office"}},
    "metrics": {"cpu": {"alarm": 50}},
    "faults": [{"kind": "crash", "at": 30, "nodes": "shops-0"}],
}


def describe_run():
    result = sim.run(quiet=True, **SCENARIO)
    purposes = result.summary["traffic_by_purpose"]
    total = sum(each["bytes_per_second"] for each in purposes.values())
    views = ("traffic_by_purpose", "node_parents", "tree_sample")
    return {
        "share of the traffic": round(total / result.summary["bytes_per_node_per_second"], 6),
        "purpose": list_keys(purposes["routine updates"]),
        "tree": list_keys(result.summary["tree"]),
        "columns": {view: dict.fromkeys(result.db[view].columns_dict) for view in views},
    }


def explain(options):
    return dict.fromkeys(run_command(f"sim why shops.yaml {options} --json"))


def list_incidents():
    (run,) = run_command("sim incidents shops.yaml --json")["runs"]
    return dict.fromkeys(run)


Path("shops.yaml").write_text(yaml.safe_dump(SCENARIO))

ask("run", describe_run)
ask("slowest alarm", explain, "")
ask("change", explain, "office-1 --metric cpu --at 20")
ask("death", explain, "shops-0 --by office-1")
ask("incidents", list_incidents)
