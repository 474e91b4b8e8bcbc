"""Asks the simulator about groups, seeds and joins.

Exact figures come from a user's protocol and steady values, which leave a release little to retime.
Of the built-in protocol, only the outcomes are compared.
"""

import csv
import io
from pathlib import Path

import own_protocols as own
import yaml
from asking import ask, list_keys, run_command

import priomon_sim as sim

OFFICE = {"count": 3}
SHOPS = {"count": 2, "latency": "80 ms", "loss": "3%", "bandwidth": "256 kbit/s"}
CLOUD = {"count": 2, "latency": "15 ms", "line": "shared"}
GROUPS = {"office": OFFICE, "shops": SHOPS | {"reaches": "office"}, "cloud": CLOUD}
METERED = GROUPS | {"shops": GROUPS["shops"] | {"data": "2 GB/month"}}
METRICS = ("cpu", "memory", "network", "storage")
STEADY = {"kind": "synthetic"} | {name: {"model": "constant", "value": 50} for name in METRICS}
JOIN = {"kind": "join", "at": 10, "nodes": "cloud"}
LINES = {
    "lines": GROUPS,
    "nat": {"office": OFFICE, "homes": {"count": 2, "nat": "each"}},
    "shared nat": {"office": OFFICE, "homes": {"count": 2, "nat": "shared"}},
    "upload": {"office": OFFICE, "homes": {"count": 2, "upload": "100 B/s"}},
    "no members": GROUPS | {"shops": {"count": 0}},
}
SELECTIONS = ["shops", "2 of office", "50% of shops", "not cloud", "office-[0-1], shops-1"]
GROUP_MEASURES = ["nodes", "traffic", "monthly data", "monthly data max"]


def run(strategy="tree", **settings):
    defaults = {"groups": GROUPS, "duration": "20 s", "gossip": {"strategy": strategy}}
    return sim.run(quiet=True, **{"defaults": "simulator"} | defaults | settings)


def run_steadily(**settings):
    return run(own.PushPull, workload=STEADY, **settings)


def read_view(result, view, key):
    return {row[key]: row for row in result.db[view].rows}


def measure_groups(groups, faults=()):
    result = run_steadily(groups=groups, faults=[*faults])
    return {
        **{key: result.summary.get(key) for key in ("node_groups", "worst_lag", "fault_groups")},
        "view": read_view(result, "node_groups", "group_name"),
        "nodes": read_view(result, "node_totals", "name"),
    }


def select(nodes):
    result = run_steadily(faults=[{"kind": "crash", "at": 1, "nodes": nodes}], duration="2 s")
    return sorted(row["who"] for row in result.db["fault"].rows)


def describe_metered_fleet():
    result = run(groups=METERED, defaults="agent", metrics={"cpu": {"alarm": 60}}, faults=[JOIN])
    keys = ("node_groups", "worst_lag", "budget_used", "budget_basis")
    return {
        "keys": list_keys({key: result.summary[key] for key in keys}),
        "headlines": {row["measure"]: row["unit"] for row in result.db["headline"].rows},
        "coverage": result.summary["coverage_final"],
    }


def start_from_seed():
    seen = {}

    def look(env, cluster):
        for second in (9, 25):
            yield env.timeout(second - env.now)
            seen[f"at {second} s"] = {
                name: cluster.view("shops-0", name).get("cpu") is not None for name in cluster.nodes
            }

    settings = {"defaults": "agent", "start": "seed", "faults": [JOIN], "duration": "30 s"}
    result = run(processes=[look], **settings)
    (join,) = result.summary["fault_groups"]
    finished = {stage: seconds is not None for stage, seconds in join["join_seconds"].items()}
    return {"known to a shop": seen, "finished": finished, "start": result.summary["start"]}


def join_by_shares():
    faults = [{"kind": "join", "at": at, "nodes": "50% of workers"} for at in (2, 4)]
    result = run_steadily(groups={"office": OFFICE, "workers": {"count": 8}}, faults=faults)
    return sorted([row["t"], row["who"]] for row in result.db["fault"].rows)


def leave():
    groups, sent, deaths = {"office": {"count": 2}, "cloud": CLOUD}, {}, []
    for removed in (False, True):
        fault = {"kind": "leave", "at": 10, "nodes": "cloud", "removed": removed}
        result = run(groups=groups, defaults="agent", faults=[fault], duration="3 min")
        sent[removed] = max(row["datagrams_sent"] for row in result.db["sample"].rows)
        deaths += [row["called_dead"] for row in result.db["node_groups"].rows]
    return {"called dead": deaths, "removed nodes are called less": sent[True] < 0.9 * sent[False]}


def cut_off_a_shop(suspicion):
    fault = {"kind": "partition", "at": 10, "lasts": 25, "nodes": "shops-0"}
    settings = {"defaults": "agent", "detection": {"suspicion": suspicion}, "duration": "50 s"}
    result = run(groups={"office": OFFICE, "shops": {"count": 2}}, faults=[fault], **settings)
    deaths = {name: each["called_dead"] for name, each in result.summary["node_groups"].items()}
    return {"cut off": result.summary["detection"]["cut_off_deaths"], "by group": deaths}


def read_values(**settings):
    """Return each node's CPU value after 3 s."""
    seen = {}

    def look(env, cluster):
        yield env.timeout(3)
        seen.update({name: cluster.view(name, name)["cpu"] for name in cluster.nodes})

    run("scuttlebutt", processes=[look], duration="4 s", **settings)
    return seen


def share_a_workload():
    workload = {"kind": "synthetic", "every": "1 h"}
    first, second = (read_values(workload=workload, seed=n, workload_seed=7) for n in (1, 2))
    return {"values": first, "is the same": first == second}


def write_trace(file, hosts):
    """Write a recording in which each host has its own steady CPU value."""
    rows = [f"{at},{host},{10 * n},40,9000,70" for at in range(9) for n, host in enumerate(hosts)]
    Path(file).write_text("\n".join([f"time,host,{','.join(METRICS)}", *rows]))
    return {"kind": "trace", "path": file}


def replay(hosts):
    groups = {"web": {"count": 2}, "db": {"count": 2}}
    return read_values(groups=groups, workload=write_trace("hosts.csv", hosts))


def replay_in_one_group():
    groups = {"office": OFFICE, "db": {"count": 2, "workload": write_trace("own.csv", "abc")}}
    return read_values(groups=groups, workload=STEADY)


def list_priorities():
    groups = {"db": {"count": 2, "metrics": {"cpu": {"priority": "critical"}}}, "office": OFFICE}
    summary = run(groups=groups).summary
    cpu = summary["truth"]["metrics"]["cpu"]
    by_group = {
        name: each["truth"]["metrics"]["cpu"]["priority"]
        for name, each in summary["node_groups"].items()
    }
    return {"priority": cpu["priority"], "parts": sorted(cpu["by_priority"]), **by_group}


def sweep_a_count():
    settings = {"groups": GROUPS, "duration": "5 s", "gossip": {"strategy": own.PushPull}}
    settings["defaults"] = "simulator"
    grid = {"groups.shops.count": [0, 4]}
    sim.sweep(grid=grid, seeds=2, jobs=1, folder="counts", workload=STEADY, quiet=True, **settings)
    rows = run_command("sim points counts/notebook-sweep.db --format json")
    names = [f"{group}: {measure}" for group in GROUPS for measure in GROUP_MEASURES]
    return {f"{row['measure']} at {row['point']}": row for row in rows if row["measure"] in names}


def count_baselines(path, values):
    sweep = {"grid": {path: values}, "baseline": {"filter": "none"}, "seeds": 1}
    result = sim.sweep(groups=METERED, duration="3 s", sweep=sweep, jobs=1, quiet=True)
    query = "SELECT count(DISTINCT number) FROM point_table WHERE is_baseline"
    return result.db.execute(query).fetchone()[0]


def export_groups():
    run_steadily(folder="exported")
    rows = csv.reader(io.StringIO(run_command("sim export exported/notebook.db node_groups")))
    return {row[0]: dict(enumerate(row)) for row in rows}  # a release may add columns at the end


def tune(limit, exit_code):
    options = "--trials 1 --seeds 1..1 --on serial"
    run_command(f"sim tune fleet.yaml --goal shops_monthly_data_max<={limit} {options}", exit_code)
    return exit_code


def add_a_group():
    summary = run_command("sim run fleet.yaml --set groups.depot.count=1 --json")
    return {name: each["nodes"] for name, each in summary["node_groups"].items()}


Path("fleet.yaml").write_text(
    yaml.safe_dump({"defaults": "simulator", "duration": "5 s", "groups": METERED})
)

ask(
    "settings",
    lambda: sim.load(
        defaults="simulator", groups=METERED, duration=20, faults=[JOIN], start="seed"
    ).dump(),
)
for name, groups in LINES.items():
    ask(f"groups with {name}", measure_groups, groups)
for nodes in SELECTIONS:
    ask(f"selection {nodes}", select, nodes)
ask("groups with a join", measure_groups, GROUPS, [JOIN])
ask("metered fleet", describe_metered_fleet)
ask("start from a seed", start_from_seed)
ask("joins by share", join_by_shares)
ask("leave", leave)
ask("dropout", cut_off_a_shop, 3)
ask("dropout with a long timeout", cut_off_a_shop, 60)
ask("workload_seed", share_a_workload)
ask("machines in order", replay, ["a", "b", "c", "d"])
ask("machines with members' names", replay, ["db-1", "db-0", "web-1", "web-0"])
ask("machines with groups' names", replay, ["db-01", "db-02", "web-01", "web-02"])
ask("recording of one group", replay_in_one_group)
ask("priorities by group", list_priorities)
ask("sweep of a count", sweep_a_count)
ask("baselines of counts", count_baselines, "groups.shops.count", [1, 2])
ask("baselines of budgets", count_baselines, "groups.shops.data", ["1 GB/month", "2 GB/month"])
ask("export", export_groups)
ask("goal of a group", tune, "100GB", 0)
ask("missed goal of a group", tune, "0.001GB", 3)
ask("added group", add_a_group)
