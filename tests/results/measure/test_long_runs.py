"""Tests that a summary covers the whole run after the protocol's start, however long the run is."""

from random import Random

import pytest

import priomon_sim as sim
from tests.support import bare, reference

NODES = 3
INCIDENT_ROUNDS = 10
# The period in seconds and the number of rounds: from one minute to three hours.
LONG = [(60, 110), (1, 500), (30, 360)]
LENGTHS = [(0.5, 120), *(pytest.param(*each, marks=pytest.mark.verify) for each in LONG)]


def replay(folder, period, rows, seed=1):
    """Return random settings that replay `rows`: for each round, the memory of each node."""
    random = Random(seed)
    lines = [
        f"{index * period},host{node},{value}"
        for index, row in enumerate(rows)
        for node, value in enumerate(row)
    ]
    (folder / "load.csv").write_text("\n".join(["time_s,node,memory", *lines]))
    others = {name: {"enabled": False} for name in ("cpu", "network", "storage")}
    return {
        "seed": seed,
        "nodes": NODES,
        "duration": len(rows) * period,
        "alarm_every": period / 2,
        "gossip": {"period": period, "strategy": random.choice(["tree", "scuttlebutt"])},
        "network": {"loss": random.choice(["0%", "10%"])},
        "detection": {"detector": random.choice(["none", "swim"])},
        "metrics": {"memory": {"alarm": 90, "priority": "high"}, **others},
        "workload": {"kind": "trace", "path": str(folder / "load.csv"), "every": period},
        "measure": {"every": f"{random.choice([700, 900]) * period} ms"},
    }


def incident(at, rounds):
    """Return calm rows, in which all nodes are busy and above their threshold for a while."""
    return [
        [(91, 99)[(index - at) % 2] if 0 <= index - at < INCIDENT_ROUNDS else 40] * NODES
        for index in range(rounds)
    ]


@pytest.mark.parametrize(("period", "rounds"), LENGTHS)
def test_summary_equals_a_recount_after_the_warmup(tmp_path, monkeypatch, period, rounds):
    seed = round(period * rounds)
    random, rows = Random(seed), []
    while len(rows) < rounds:  # bursts, and calm times between them
        for _ in range(random.randint(5, rounds // 3)):
            rows.append(random.choices([20, 50, 95], k=NODES))
        rows += rows[-1:] * random.randint(5, rounds // 3)
    settings = replay(tmp_path, period, rows, seed)
    run = bare.run(**settings, quiet=True)
    warmup = run.start_up["seconds"]
    assert run.convergence_seconds <= warmup <= run.convergence_seconds + 21 * period

    [(rate,)] = run.db.execute(
        "SELECT (max(bytes_sent) - min(bytes_sent)) / (max(t) - min(t)) FROM sample WHERE t >= ?",
        [warmup],
    )
    assert run.bytes_per_node_per_second == pytest.approx(rate / NODES)

    # With a fixed warm-up, nothing can be counted on the wrong side of a merged edge.
    monkeypatch.setattr(reference, "WARM_UP", warmup)
    settings["measure"]["after"] = warmup
    recount = reference.Reference()

    def watch(env, cluster):
        # Rows begin at random moments, so some are short, and the recount must see each.
        times = [(step + random.random()) * period / 40 for step in range(40 * len(rows))]
        for at in sorted([*times, warmup - 1e-6, settings["duration"] - 1e-6]):
            yield env.timeout(at - env.now)
            recount.look(env.now, cluster)

    fixed = bare.run(**settings, processes=[watch], quiet=True).truth
    assert run.truth["reaction_seconds"] == pytest.approx(fixed["reaction_seconds"])
    assert run.truth["accuracy"] == pytest.approx(fixed["accuracy"])
    assert run.truth["accuracy"] == pytest.approx(recount.share("memory", "within"), abs=0.01)
    assert run.truth["changes"] == recount.changes["memory"]
    assert run.truth["alarms"]["count"] == recount.alarms["memory"]


@pytest.mark.parametrize(("period", "rounds"), LENGTHS)
def test_moving_an_incident_later_does_not_change_what_is_counted(tmp_path, period, rounds):
    seed = round(period * rounds)
    for at in (25, Random(seed).randrange(26, rounds // 2), rounds - 2 * INCIDENT_ROUNDS):
        truth = bare.run(**replay(tmp_path, period, incident(at, rounds), seed), quiet=True).truth
        assert truth["alarms"]["count"] == 2 * NODES
        assert truth["changes"] == (INCIDENT_ROUNDS + 1) * NODES


def test_summary_says_how_many_alarms_fell_into_the_warmup(tmp_path):
    settings = replay(tmp_path, 1, incident(3, 20)) | {"measure": {"after": 9}}
    run = sim.run(**settings, quiet=True)
    assert "the warm-up, the first 9 s, and its 3 alarms." in run._repr_html_()
    assert run.truth["alarms"]["count"] == 3
