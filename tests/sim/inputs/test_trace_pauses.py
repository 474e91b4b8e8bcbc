"""A replay skips the pauses between files, and says when much of it was filled in."""

from itertools import pairwise
from random import Random

import pytest

import priomon_sim as sim
from priomon_sim.runner.building.replicas import plan_cluster

ONLY_NETWORK = {name: {"enabled": False} for name in ("cpu", "memory", "storage")}


def replay(folder, hosts, seconds, nodes=2):
    """Return what the nodes replay of files whose values are their times, and the notes."""
    for host, files in hosts.items():
        for number, times in enumerate(files):
            rows = "".join(f"{time},{host},{time}\n" for time in times)
            (folder / f"{host}{number}.csv").write_text("time,host,network\n" + rows)
    trace = {"kind": "trace", "path": folder, "every": "recorded"}
    trace["columns"] = {"network": {"counter": False}}
    scenario = sim.load(nodes=nodes, duration=seconds, metrics=ONLY_NETWORK, workload=trace)
    plan = plan_cluster(scenario)
    series = [plan.series[plan.names.index(name)] for name in sorted(plan.names)]
    return [rows[:seconds].ravel().tolist() for rows in series], " ".join(plan.notes)


@pytest.mark.parametrize("apart", [3600, 30 * 86_400])
def test_recordings_of_one_host_follow_each_other(tmp_path, apart):
    files = [range(part * apart, part * apart + 20) for part in range(3)]
    series, notes = replay(tmp_path, {"pi": files}, 60)
    assert series[0] == [time for times in files for time in times]
    assert "1 recorded machine" in notes and "were skipped: 2" in notes and "filled" not in notes


@pytest.mark.parametrize("seed", range(10))
def test_machines_stay_in_step_and_lose_no_row(tmp_path, seed):
    random, hosts = Random(seed), {}
    for host in "abc":
        edges = [0, *sorted(random.sample(range(4, 400, 4), 6)), 400]
        hosts[host] = [range(*pair) for pair in pairwise(edges)][::2]
    own = [[time for times in files for time in times] for files in hosts.values()]
    clock = [0]
    for before, time in pairwise(sorted(set().union(*own))):
        clock += [time] if time - before > 10 else range(before + 1, time + 1)
    expected = [[max(time for time in times if time <= now) for now in clock] for times in own]
    assert replay(tmp_path, hosts, len(clock), nodes=3)[0] == expected


def test_only_a_replayed_machine_keeps_a_pause(tmp_path):
    paused = [range(10), range(90, 100)]
    hosts = {"a": paused, "b": paused, "c": [range(100)]}
    assert "flat line" not in replay(tmp_path, hosts, 98)[1]
    assert "on 2 of 3 nodes, up to 80%" in replay(tmp_path, hosts, 98, nodes=3)[1]


def test_gap_within_a_file_counts_only_where_it_is_replayed(tmp_path):
    hosts = {"a": [[*range(30), *range(90, 100)]], "b": [range(100)]}
    assert "flat line" not in replay(tmp_path, hosts, 28)[1]
    assert "on 1 of 2 nodes, up to 60%" in replay(tmp_path, hosts, 98)[1]


@pytest.mark.parametrize("stagger", [20, 25, 600])
def test_hosts_that_were_recorded_in_turn_replay_only_their_own_rows(tmp_path, stagger):
    hosts = {
        host: [range(day + turn * stagger, day + turn * stagger + 20) for day in (0, 86_400)]
        for turn, host in enumerate("abcde")
    }
    series, notes = replay(tmp_path, hosts, 40, nodes=5)
    assert series == [[*first, *second] for first, second in hosts.values()]
    assert "filled" not in notes
