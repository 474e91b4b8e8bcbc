"""A run that ends at any moment, by `stop_run()` or by Ctrl-C, has its results up to then."""

import signal
from random import Random

import pytest

import priomon_sim as sim
from priomon_results.store import Store
from priomon_sim.runner.simulate import InterruptedRunError

FAULTS = [
    {"at": "3 s", "kind": "crash", "nodes": 1, "back_after": "4 s"},
    {"at": "5 s", "kind": "pause", "nodes": 1, "lasts": "3 s"},
    {"at": "9 s", "kind": "partition", "nodes": 2, "lasts": "2 s"},
]
SCENARIOS = {
    "agents": {"defaults": "agent"},
    "faults": {"defaults": "agent", "start": "known", "faults": FAULTS},
    "no detector": {"defaults": "simulator", "faults": FAULTS},
    "fleet": {
        "nodes": None,
        "start": "seed",
        "groups": {"office": {"count": 3}, "vans": {"count": 3, "data": "50 MB/month"}},
        "faults": [{"at": "6 s", "kind": "join", "nodes": "1 of vans"}],
    },
}
SEEDS = range(1, 9)


def draw_moment(seed, name):
    """Return a time (s). The first seeds take the start, a probe and a fault."""
    return {1: 0, 2: 2, 3: 3}.get(seed, Random(f"{seed} {name}").randrange(14_000) / 1000)


def run_until(seconds, end, name, seed, **options):
    def process(env, cluster):
        yield env.timeout(seconds)
        end(cluster)

    settings = {"nodes": 6, "duration": "20 s", "measure": {"every": "2 s"}} | SCENARIOS[name]
    settings = {key: value for key, value in settings.items() if value is not None}
    return sim.run(seed=seed, processes=[process], quiet=True, **settings, **options)


@pytest.fixture
def ctrl_c():
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield lambda cluster: signal.raise_signal(signal.SIGINT)
    signal.signal(signal.SIGINT, previous)


@pytest.mark.parametrize("name", SCENARIOS)
@pytest.mark.parametrize("seed", SEEDS)
def test_stopped_run_has_every_probe_and_a_last_one(name, seed):
    seconds = draw_moment(seed, name)
    result = run_until(seconds, lambda cluster: cluster.stop_run(), name, seed)

    probes = sorted({*range(2, int(seconds) + 1, 2), seconds})
    assert result.virtual_seconds == seconds
    assert [t for (t,) in result.db.execute("SELECT t FROM sample")] == probes
    beliefs = [t for (t,) in result.db.execute("SELECT t FROM belief")]
    assert beliefs == ([] if name == "no detector" else probes)
    assert str(result)


@pytest.mark.parametrize("name", SCENARIOS)
@pytest.mark.parametrize("seed", SEEDS)
def test_interrupted_run_is_stored_with_its_probes(name, seed, ctrl_c, tmp_path):
    seconds = draw_moment(seed, name)
    with pytest.raises(InterruptedRunError, match=f"interrupted at {seconds:g} s of 20 s"):
        run_until(seconds, ctrl_c, name, seed, folder=tmp_path)

    [path] = tmp_path.glob("*.db")
    with Store(path, readonly=True) as store:
        [run] = store.runs()
        probes = [*store.rows(run.id, "sample")["t"]]
    assert (run.status, run.summary["virtual_seconds"]) == ("interrupted", seconds)
    assert [t for t in probes if t < seconds] == [t for t in range(2, 20, 2) if t < seconds]
