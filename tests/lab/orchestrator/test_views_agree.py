"""Tests that the summary, the live page and the player say what a run's tables say."""

import re
from random import Random

import pytest

import priomon_sim as sim
from priomon_results.formatting import format_seconds
from priomon_results.measure.built_in import BYTES_KEY
from priomon_results.overview.faults import describe_stop
from priomon_results.overview.run import list_faults
from priomon_results.recording import write_run_player
from priomon_results.store import Store
from tests.lab.orchestrator.virtual_run import play_with_twin
from tests.support.waiting import until

NODES, DURATION = 7, 40
CLUSTER = {
    "nodes": NODES,
    "duration": DURATION,
    "gossip": {"sealed": False},
    "detection": {"detector": "swim"},
    "network": {"latency": "40 ms", "loss": "30%"},
    "metrics": {"cpu": {"alarm": 80}},
    "workload": {"kind": "synthetic", "cpu": {"model": "constant", "value": 20}},
    "measure": {"every": "1 s", "spread_every": "500 ms", "after": "3 s"},
}
ALARM = {"kind": "spike", "at": 4, "lasts": 2, "nodes": "node6", "metric": "cpu", "value": 95}
# Returns each event's title and its caption at the end of the run, and the closing caption.
READ_PLAYER_SCRIPT = """player.play(false);
const { recording, story } = player;
const events = story.chapters.map((scene, index) => {
  const button = document.querySelectorAll("#chapters button")[index];
  button.click();
  player.play(false);
  player.seek(Math.min(scene.until, recording.duration - 0.001));
  return [button.lastChild.textContent, document.getElementById("progress").textContent];
});
player.seek(recording.duration);
return [events, document.getElementById("progress").textContent];"""


def draw_crashes(seed):
    """Return three crashes: two within 3 s, and one near the end. Some nodes return soon."""
    random = Random(seed)
    first = random.uniform(8, 12)
    times = first, first + random.uniform(0.1, 3), DURATION - random.uniform(1, 12)
    crashes = [
        {"kind": "crash", "at": round(at, 2), "nodes": f"node{node}"}
        for at, node in zip(times, random.sample(range(NODES - 1), 3), strict=True)
    ]
    for crash in crashes[:2]:
        crash["back_after"] = round(random.uniform(3, 8), 2)
    return crashes


def read_counts(text):
    """Return how many peers noticed ("all" if all did) and how soon, according to a sentence."""
    seconds = re.search(r"(?:within|after) ([\d.]+ s)", text)
    count = re.search(r"(\d+) of \d+ (?:peers|machines)", text)
    if not seconds and not count:
        return 0, None
    return int(count[1]) if count else "all", seconds and seconds[1]


@pytest.mark.browser
def test_every_view_of_random_crashes_matches_the_tables(visitor, tmp_path):
    visitor.site, kinds = f"file://{tmp_path}/", set()
    for seed in (0, 6, 11):  # in the last two, a node returns while its peers notice
        crashes = draw_crashes(seed)
        scenario = sim.load(**CLUSTER, seed=seed, faults=[ALARM, *crashes])
        with Store(tmp_path / f"{seed}.db") as store:
            for run in play_with_twin(scenario, store):
                write_run_player(store, run.id, tmp_path / f"{seed}-{run.mode}.html")
                visitor.open(f"{seed}-{run.mode}.html")
                until(lambda: visitor.evaluate("return !!window.player"))
                events, closing = visitor.driver.execute_script(READ_PLAYER_SCRIPT)
                assert f"sent {round(run.summary[BYTES_KEY]):,} bytes per second" in closing
                alarms = [title for title, _ in events if re.search("alarm|all-clear", title)]
                assert alarms == ["node6: cpu alarm, 95%", "node6: cpu all-clear, 20%"]
                assert len(alarms) == run.summary["truth"]["alarms"]["count"]
                rows = store.select("detection", "run = ?", run.id, order_by="t")
                kinds |= {*compare_views(run, crashes, rows, dict(events))}
    assert kinds == {"none", "some", "all"}
    assert visitor.complaints() == []


def compare_views(run, crashes, rows, events):
    """Check each crash in all views, and yield whether none, some or all peers noticed it."""
    groups = run.summary["fault_groups"]
    for index, (crash, row) in enumerate(zip(crashes, rows, strict=True)):
        noticed, peers = row["audience"] - row["missed"], groups[index]["detection"]["peers"]
        # All nodes that ran throughout must count, even if they first heard of the restart.
        assert NODES - len(crashes) <= peers < NODES
        views = [events[f"{crash['nodes']} down"]]
        if run.mode == "live":
            views.append(describe_stop(run.summary["stops"][index]))
        if not groups[index]["detection"]["pending"]:
            views.append([text for text in list_faults(run) if "crashed" in text][index])
        for text in views:
            count, seconds = read_counts(text)
            assert count == ("all" if noticed == peers else noticed), text
            assert (row["t100"] is not None) == (count == "all"), text
            if row["t100"] is not None:
                assert seconds == format_seconds(row["t100"]), text
        yield "all" if noticed == peers else "some" if noticed else "none"
