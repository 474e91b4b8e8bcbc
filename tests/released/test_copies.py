"""A scenario that a release stored with its results repeats their settings and figures.

The expected values come from the database as that release wrote it, before any migration. A change
of the protocol gives a seed another trace, so the figures have tolerances and no hash is compared.
"""

import json
import sqlite3
from contextlib import closing

import pytest
import yaml

import priomon_sim as sim
from tests.released.archives import extract, snapshots
from tests.released.test_files import priomon_sim

ARCHIVES = sorted(snapshots().glob("*/copies.tar.gz"))
DEFAULTS = ("plain", "agent")
RUNS = [
    "windows-1252/scenario.yaml",
    *(
        f"{defaults}/{output}/scenario.yaml"
        for defaults in DEFAULTS
        for output in ("run", "export", "live", "live/runs/1")
    ),
]
# 0.13.0 leaves these settings out of what it stores while they have these values.
OMITTED = {
    "align": "time",
    "average": False,
    "every": "sample",
    "exact": False,
    "join_files": True,
    "lasting_error": "none",
    "random_window": False,
    "suspicion_unit": "period",
}

pytestmark = [pytest.mark.verify, pytest.mark.essential, pytest.mark.usefixtures("empty_pictures")]


@pytest.fixture(params=ARCHIVES, ids=lambda file: file.parent.name)
def copies(request, tmp_path):
    extract(request.param, tmp_path / "copies")
    return tmp_path / "copies"


def read_rows(folder, query):
    """Return the rows of a query on the folder's database, whose cells all hold JSON."""
    (file,) = folder.glob("*.db")
    with closing(sqlite3.connect(file)) as database:
        return [[json.loads(cell) for cell in row] for row in database.execute(query)]


def read_simulation(folder):
    """Return the settings and the summary of the first simulation in a folder's database."""
    return read_rows(folder, "SELECT parameters, summary FROM run WHERE mode != 'live'")[0]


def repeat(copy):
    """Run a scenario file, and return its settings and its summary."""
    run = sim.run(copy, quiet=True)
    (settings,) = run.db.execute("SELECT parameters FROM run").fetchone()
    return json.loads(settings), run.summary


def find_changed_settings(old, new, path=""):
    """Yield the settings with another value. Only the figures can judge a new or removed one."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in (OMITTED | old).items():
            # The figures count the nodes of a share, which a later release may store as a number.
            if key in new and not (key == "nodes" and str(value).endswith("%")):
                yield from find_changed_settings(value, new[key], f"{path}.{key}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, value in enumerate(old):
            yield from find_changed_settings(value, new[index], f"{path}[{index}]")
    elif old != new and not (str(new).startswith("inputs/") and new.endswith(old)):  # a copied file
        yield f"{path[1:]}: {old!r} -> {new!r}"


def list_figures(summary):
    """Return the figures that a changed default would move, each with its tolerance."""
    faults = [(group["kind"], group["count"]) for group in summary["fault_groups"]]
    published, skipped = (sum(summary[key].values()) for key in ("published", "filtered"))
    return {
        "nodes": (summary["nodes"], {}),
        "faults": (str(faults), {}),
        "detects failures": (summary["detection"] is not None, {}),
        "replayed machines": (str(summary.get("replayed_machines")), {}),
        "traffic": (summary["bytes_per_node_per_second"], {"rel": 0.25}),
        "published share": (published / (published + skipped), {"abs": 0.06}),
        "accuracy": (summary["truth"]["accuracy"], {"abs": 0.06}),
    }


def find_changed_figures(old, new):
    now = list_figures(new)
    for name, (value, tolerance) in list_figures(old).items():
        if now[name][0] != pytest.approx(value, **tolerance):
            yield f"{name}: {value} -> {now[name][0]}"


@pytest.mark.parametrize("name", RUNS)
def test_copy_repeats_its_run(copies, name):
    if name.startswith("windows-1252") and not (copies / "windows-1252").exists():
        return  # later releases refuse such a recording
    settings, summary = read_simulation(copies / name.partition("runs/")[0].rpartition("/")[0])
    settings_now, summary_now = repeat(copies / name)
    settings.pop("workload_seed", None)  # a live run fixes it, but not in its copy
    assert settings.keys() <= settings_now.keys()
    assert list(find_changed_settings(settings, settings_now)) == []
    assert list(find_changed_figures(summary, summary_now)) == []


@pytest.mark.parametrize("defaults", DEFAULTS)
def test_copy_of_a_sweep_repeats_its_points(copies, defaults, tmp_path):
    old, new = copies / defaults / "sweep", tmp_path / "new"
    command = ("sweep", old / "copied-sweep.yaml", "--on", "serial", "--quiet", "--output")
    priomon_sim(*command, new)

    settings = (read_rows(folder, "SELECT parameters FROM sweep") for folder in (old, new))
    assert list(find_changed_settings(*settings)) == []
    query = "SELECT json_array(json(axes), seed), summary FROM point ORDER BY number, seed"
    points, points_now = read_rows(old, query), read_rows(new, query)
    assert len(points) == 4
    for (point, summary), (point_now, summary_now) in zip(points, points_now, strict=True):
        assert point_now == point
        changes = list(find_changed_figures(summary, summary_now))
        if changes and point[0]["network.loss"] and all("traffic" in each for each in changes):
            # If the crash leaves an alarm unacknowledged, the resends double the traffic. Loss
            # leaves that to chance, so another seed may repeat the stored traffic instead.
            if not (more := tmp_path / "more").exists():
                priomon_sim(*command, more, "--set", "sweep.seeds=12")
            others = [other for (axes, _), other in read_rows(more, query) if axes == point[0]]
            stored, tolerance = list_figures(summary)["traffic"]
            assert pytest.approx(stored, **tolerance) in [
                list_figures(other)["traffic"][0] for other in others
            ], point
        else:
            assert changes == [], point


@pytest.mark.parametrize("defaults", DEFAULTS)
def test_tuned_scenario_repeats_its_trial(copies, defaults):
    folder = copies / defaults / "tune"
    tuned = yaml.safe_load((folder / "copied-tuned.yaml").read_text("utf-8"))
    gossip = {f"gossip.{key}": value for key, value in tuned["gossip"].items()}
    trials = read_rows(folder, "SELECT parameters, summary FROM point WHERE seed = 1")
    summary = next(summary for chosen, summary in trials if chosen.items() <= gossip.items())

    settings_now, summary_now = repeat(folder / "copied-tuned.yaml")
    assert list(find_changed_settings(tuned, settings_now)) == []
    assert list(find_changed_figures(summary, summary_now)) == []


def test_other_defaults_would_be_noticed_in_both_settings_and_figures(copies):
    plain, agent = (read_simulation(copies / defaults / "run") for defaults in DEFAULTS)
    changed = " ".join(find_changed_settings(plain[0], agent[0]))
    for setting in ("detection.detector", "gossip.sealed", "cpu.average", "workload.every"):
        assert setting in changed
    figures = {change.partition(":")[0] for change in find_changed_figures(plain[1], agent[1])}
    assert {"detects failures", "traffic"} <= figures
