"""Asks the simulator, through its Python API and its commands."""

import html
import json
import re
import subprocess
import sys
from pathlib import Path

import networkx as nx
import own_protocols as own
import yaml
from asking import ask, run_command, without

import priomon_sim as sim

# These describe the computer, the code or the engine's work, or are sentences for people.
INCIDENTAL = {"wall_seconds", "code_version", "events", "trace_hash", "notes"}
SLOW = {"latency": "200 ms"}
NARROW = {"bandwidth": "25 kB/s"}
LINKS = {"from": "node1", "to": "*"}
DEGRADE = {"kind": "degrade", "at": 2, "nodes": "all"}
CRASH = {"kind": "crash", "at": 3, "nodes": 2}
SKEW = {"kind": "skew", "at": 2, "nodes": "all", "rate": 0.6}
CHURN = {"kind": "churn", "steady": False, "at": 1, "nodes": "50%", "per_minute": 30, "down": 2}
EACH_SECOND = {"kind": "synthetic", "every": "1 s"}
MEANS = {"cpu": {"average": True}, "network": {"average": True}}
LONG_PERIOD = {
    "gossip": {"strategy": own.PushPull, "period": "10 s"},
    "detection": {"detector": "swim"},
    "faults": [CRASH | {"at": 50}],
    "start": "known",
    "duration": "200 s",
}
NETWORKS = {
    "default": {},
    "lossy": {"network": {"loss": "20%", "duplicate": "10%"}},
    "jitter": {"network": {"latency": {"kind": "uniform", "low": "5 ms", "high": "50 ms"}}},
    "narrow": {"network": {"bandwidth": "100 B/s", "queue": "2 kB"}},
    "ring": {"topology": {"kind": "ring"}},
    "sites": {"topology": {"kind": "sites", "remote": [{"nodes": 3, **SLOW}]}},
    "two link rules": {"network": {"links": [LINKS | {"loss": "50%"}, LINKS | SLOW]}},
    "degrade": {"network": SLOW, "faults": [DEGRADE | {"conditions": {"loss": "10%"}}]},
    "crash": {"faults": [CRASH]},
    "partition": {"faults": [{"kind": "partition", "at": 2, "lasts": 4, "nodes": "50%"}]},
    "churn": {"faults": [CHURN]},
}
LIBRARY = ["Push", "Pull", "PushPull", "PushSum", "PushSumNode", "Cyclon"]
LIBRARY += ["Flood", "HyParView", "Plumtree", "GossipSub"]


def run(strategy, **settings):
    defaults = {"nodes": 8, "duration": "10 s", "gossip": {"strategy": strategy}}
    return sim.run(quiet=True, **{"defaults": "simulator"} | defaults | settings)


def summarize(strategy, **settings):
    return without(INCIDENTAL, dict(run(strategy, **settings).summary))


def count_low_priority_updates():
    metrics = {name: {"priority": "low", "silence": "20 s"} for name in ("cpu", "network")}
    return run("tree", nodes=3, duration="3 min", metrics=metrics).published


def find_plotted_measures():
    result, shown = run(own.Constants), {}
    for name in own.SIMILAR_NAMES:
        result.plot(name).save("plot.svg")
        texts = re.findall(r"<text[^>]*>([^<]*)", Path("plot.svg").read_text("utf-8"))
        shown[name] = sorted(set(map(html.unescape, texts)) & set(own.SIMILAR_NAMES))
    return shown


def query_run_with_a_process():
    graph = nx.cycle_graph(["rome", "paris", "oslo", "riga"])
    graph.edges["paris", "oslo"].update(latency="80 ms", loss="10%")
    seen = []

    def outage(env, cluster):
        cluster.set_value("oslo", "cpu", 77)
        yield env.timeout(8)
        seen.append(cluster.view("rome", "oslo"))
        cluster.crash("oslo")

    settings = {"topology": graph, "duration": "30 s", "detection": {"detector": "swim"}}
    run(own.PushPull, nodes=4, processes=[outage], folder="stored", **settings)
    database = sim.reopen("stored/notebook.db").db
    views = {name: list(database[name].rows) for name in ("node_totals", "failures")}
    return {"seen": seen, **views}


def time_alarms(**settings):
    memory = {"model": "ornstein-uhlenbeck", "mean": 50, "deviation": 9, "relaxation": "2 s"}
    settings["workload"] = EACH_SECOND | {"memory": memory}
    settings["metrics"] = {"memory": {"alarm": 50}}
    settings["measure"] = {"after": "2 s"}  # an automatic warm-up would depend on the traffic
    summary = summarize("scuttlebutt", nodes=3, duration="30 s", start="known", **settings)
    return summary["truth"]["alarms"]


def replay_machines(offset):
    """Return the CPU values of two machines, whose recordings begin `offset` seconds apart."""
    rows = [
        f"{second},{name},{second * 7 % 100},40,9000,70\n"
        for name, first in (("a", 0), ("b", offset))
        for second in range(first, 30)
    ]
    file, seen = Path(f"offset-{offset}.csv"), []
    file.write_text("time,node,cpu,memory,network,storage\n" + "".join(rows))

    def look(env, cluster):
        yield env.timeout(5)
        seen.extend(cluster.view(node, node)["cpu"] for node in cluster.nodes)

    run("scuttlebutt", nodes=2, workload={"kind": "trace", "path": str(file)}, processes=[look])
    return seen


def read_headlines(loss):
    result = run("scuttlebutt", nodes=3, network={"loss": loss})
    return {row["measure"]: row for row in result.db["headlines"].rows}


def sweep_generators():
    settings = {"nodes": 2, "duration": "5 s", "gossip": {"strategy": own.Dice}}
    sim.sweep(
        grid={"nodes": [2]}, seeds=2, folder="dice", defaults="simulator", quiet=True, **settings
    )
    rows = run_command("sim points dice/notebook-sweep.db --format json")
    return {row["measure"]: row["median"] for row in rows}


def sweep():
    grid = {"network.loss": ["0%", "30%"]}
    settings = {"nodes": 6, "duration": "5 s", "gossip": {"strategy": own.Ping}}
    sim.sweep(grid=grid, seeds=6, folder="stored", defaults="simulator", quiet=True, **settings)
    rows = run_command("sim points stored/notebook-sweep.db --format json")
    return {f"{row['measure']} at point {row['point']}": row for row in rows}


def replay_layout(name, files, **workload):
    """Return the CPU values of two nodes that replay a folder, or its only file."""
    Path(name).mkdir()
    for file, text in files.items():
        Path(name, file).write_text(text)
    seen = []

    def look(env, cluster):
        yield env.timeout(5)
        seen.extend(cluster.view(node, node)["cpu"] for node in cluster.nodes)

    workload |= {"kind": "trace", "path": name if len(files) > 1 else f"{name}/{file}"}
    metrics = {metric: {"enabled": False} for metric in ("memory", "network", "storage")}
    run("scuttlebutt", nodes=2, workload=workload, metrics=metrics, processes=[look])
    return seen


def write_rows(pattern, first=0):
    return "".join(pattern.format(at, at * 7 % 100) + "\n" for at in range(first, first + 30))


def compare_seeds():
    for period in ("1 s", "2 s"):
        for seed in range(1, 4):
            gossip = {"strategy": "scuttlebutt", "period": period}
            run(None, nodes=4, gossip=gossip, seed=seed, workload=EACH_SECOND, folder="both")
    command = [sys.executable, "-m", "priomon_sim", "compare", "both/notebook.db", "--json"]
    done = subprocess.run(command, capture_output=True)
    trade = without({"notes"}, json.loads(done.stdout)["trade"])
    rows = {row["measure"]: row for row in trade["rows"]}  # a release may add a headline
    return {"exit code": done.returncode, **trade, "rows": rows}


def describe_faults(faults, **settings):
    settings |= {"defaults": "agent", "faults": faults, "measure": {"after": "2 s"}}
    summary = summarize(own.PushPull, duration="90 s", start="known", **settings)
    return {key: summary.get(key) for key in ("agreement", "overlay_split", "detection")}


def follow_spike(exact):
    spike = {
        "kind": "spike",
        "exact": False,
        "at": 12,
        "lasts": 3,
        "nodes": "node2",
        "metric": "cpu",
        "value": 98,
    }
    result = run(
        "scuttlebutt",
        nodes=4,
        duration="20 s",
        metrics={"cpu": {"alarm": 90, "average": True}},
        measure={"follow": "node2", "after": "5 s"},
        faults=[spike | {"exact": exact}],
    )
    values = result.db.query("SELECT * FROM node_values WHERE name = 'node2' AND metric = 'cpu'")
    return {"values": list(values), "spikes": result.summary["spike_groups"]}


def read_unfinished_headlines(fault):
    result = run(own.PushPull, duration="20 s", start="known", defaults="agent", faults=[fault])
    return {row["measure"]: row for row in result.db["headlines"].rows}


def match_recorded_machines():
    rows = "".join(write_rows("{}," + host + ",{},40,1000,70") for host in ("cache", "db", "web"))
    Path("named.csv").write_text("time,host,cpu,memory,network,storage\n" + rows)
    settings = {"nodes": 3, "topology": nx.complete_graph(["web", "cache", "db"])}
    result = run("scuttlebutt", workload={"kind": "trace", "path": "named.csv"}, **settings)
    return result.summary["replayed_machines"]


def run_file():
    return without({*INCIDENTAL, "report"}, run_command("sim run site.yaml --json"))


def tune():
    options = "--trials 3 --seeds 1..1 --sampler latin --on serial --json"
    best = run_command(f"sim tune site.yaml --goal lag_p99<=4s {options}")["best"]
    return {"best": best, "agent": yaml.safe_load(Path("results/site/site-agent.yaml").read_text())}


for name, network in NETWORKS.items():
    ask(f"network {name}", summarize, own.Ping, **network)
for protocol in (own.Transfer, own.PushPull, own.Rumour, own.Inherited):
    ask(f"own {protocol.__name__}", summarize, protocol, network={"loss": "5%", **SLOW})
for name in LIBRARY:
    ask(f"library {name}", summarize, f"priomon_sim.protocols:{name}", nodes=12, duration="25 s")
for name in ("tree", "scuttlebutt", "rumor"):
    ask(f"strategy {name}", summarize, name, network={"loss": "5%"})
ask("slow clocks", summarize, own.Ping, faults=[SKEW])
ask("transfers and a crash", summarize, own.Transfer, network=NARROW, faults=[CRASH])
ask("transfers on a narrow line", summarize, own.Transfer, network=NARROW)
ask("rumour and a crash", summarize, "priomon_sim.protocols:Push", faults=[CRASH | {"at": 1}])
ask("own filter", summarize, "tree", filter=own.Coarse)
ask("low priority", count_low_priority_updates)
ask("defaults", lambda: sim.load(nodes=4, duration="5 s").dump())
ask("plot", find_plotted_measures)
ask("process", query_run_with_a_process)
ask("sweep", sweep)
ask("generators in a sweep", sweep_generators)
ask("generators in a run", summarize, own.Dice, nodes=2, shared_state=False)
ask("alarms", time_alarms)
ask("alarms with sample_every", time_alarms, sample_every="1 s")
ask("rare samples", summarize, "scuttlebutt", nodes=3, sample_every="3 s", workload=EACH_SECOND)
ask("machines with the same times", replay_machines, 0)
ask("machines with other times", replay_machines, 6)
ask("headlines", read_headlines, "0%")
ask("headlines without delivery", read_headlines, "100%")
ask("alarms with alarm_every", time_alarms, alarm_every="100 ms", sample_every="2 s")
ask("alarms without checks", time_alarms, alarm_every="none")
ask("means", summarize, "scuttlebutt", sample_every="3 s", workload=EACH_SECOND, metrics=MEANS)
ask("lasting error", summarize, "scuttlebutt", metrics={"network": {"lasting_error": "3 s"}})
ask("isolated run", summarize, own.Dice, nodes=2, shared_state="isolated")
ask("own strategy at a long period", summarize, None, **LONG_PERIOD)
ask("comparison", compare_seeds)
TIMED = {f"m{first}.csv": "time,cpu\n" + write_rows("{},{}", first) for first in (0, 6)}
ask("folder", replay_layout, "timed", TIMED)
ask("folder from each start", replay_layout, "aligned", TIMED, align="start")
BARE = {f"m{first}": write_rows("{1}", first) for first in (0, 6)}
ask("folder without times", replay_layout, "bare", BARE, every="1 s")
WIDE = {"all.csv": "web,db\n" + write_rows("{1},{0}")}
ask("column for each machine", replay_layout, "wide", WIDE, every="1 s")
DAILY = {f"day{at}.csv": "time,host,cpu\n" + write_rows("{},pi,{}", at) for at in (0, 30)}
ask("files of one host", replay_layout, "joined", DAILY)
ask("files of one host, kept apart", replay_layout, "apart", DAILY, join_files=False)
COMMAS = {"m": write_rows("{1},5")}
ask("separator", replay_layout, "commas", COMMAS, every="1 s", separator="none")
ask("agent's defaults", lambda: sim.load(nodes=4, duration="5 s", defaults="agent").dump())
ask("crash on a ring", describe_faults, [CRASH], topology={"kind": "ring"})
ask("healed partition", describe_faults, NETWORKS["partition"]["faults"])
QUICK = {"gossip": {"period": "10 s"}, "detection": {"suspicion_unit": "2 s"}}
ask("suspicion_unit", lambda: describe_faults([CRASH], **QUICK)["detection"]["never"])
ask("followed spike", follow_spike, exact=False)
ask("followed exact spike", follow_spike, exact=True)
ask("late crash", read_unfinished_headlines, CRASH | {"at": 19})
ask("quick reboot", read_unfinished_headlines, CRASH | {"at": 15, "back_after": "200 ms"})
ask("recorded machines by name", match_recorded_machines)

Path("trace.csv").write_text(
    "time,cpu,memory,network,storage\n"
    + "".join(
        f"{second},{second * 37 % 100},40,{second * 7 % 20 * 9000},70\n" for second in range(20)
    )
)
Path("site.yaml").write_text(
    "{defaults: simulator, nodes: 4, duration: 10 s, start: known,"
    " workload: {kind: trace, path: trace.csv}}"
)
ask("run", run_file)
ask("tune", tune)
