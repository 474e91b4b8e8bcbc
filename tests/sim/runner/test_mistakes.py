"""Common mistakes in a user's class are never silent."""

import pytest

from priomon_core.errors import SettingError
from tests.support import bare

TOP = """
import priomon_sim as sim
from priomon.plugins import Filter, Scuttlebutt
from priomon_sim.protocols import Flood
class Full(sim.Protocol):
    def begin(self, peers): self.ask(peers[0])
class Lean(sim.Protocol):
    has_replica = False
    def begin(self, peers): pass
"""


@pytest.fixture
def run(user_folder):
    def run(base, *lines):
        user_folder.write("study.py", "\n    ".join([f"{TOP}class Study({base}):", *lines]))
        name = "study:Study"
        setting = {"filter": name} if base == "Filter" else {"gossip": {"strategy": name}}
        return bare.run(nodes=2, duration=1, quiet=True, **setting)

    return run


@pytest.mark.parametrize(
    ("base", "method", "note"),
    [
        ("Flood", "def leaving(self): pass", "mark it with @sim.hook"),
        ("Lean", "def receive(self, peer, message): pass", "did you mean received()?"),
        ("Full", "def on_receive(self, peer, message): pass", "did you mean received()?"),
        ("Lean", "def step(self): pass", "did not call Study.step(); without a replica"),
        ("Filter", "def should_publish(self, *_): pass", "publishes every sample"),
        ("Scuttlebutt", "def publish(self, now): pass", "did you mean published()?"),
    ],
)
def test_method_without_effect_gets_a_note(run, base, method, note):
    assert note in str(run(base, method))


@pytest.mark.parametrize(
    "lines",
    [
        ["def overlay(self): yield from self.neighbours"],
        ["def on_pushed(self, peer): pass"],
        ["def begin(self, peers): [self.ask_ed() for _ in peers]", "def ask_ed(self): pass"],
        ["def total_for_the_caller(self): pass"],
    ],
)
def test_helper_gets_no_note(run, lines):
    assert "Study." not in str(run("Flood", *lines))


@pytest.mark.parametrize(
    "lines",
    [
        ["def begin(self, peers): yield"],
        ["async def received(self, peer, message): pass"],
        ["@sim.hook\n    def setup(self): yield"],
        ["def begin(self, _): self.set_timer(0, self.later)", "def later(self): yield"],
    ],
)
def test_code_that_would_never_run_is_refused(run, lines):
    with pytest.raises(SettingError, match=r"\(\) uses `yield`"):
        run("Lean", *lines)


@pytest.mark.parametrize("method", ["step(self)", "receive(self, peer, message)"])
def test_accidental_override_is_named(run, method):
    with pytest.raises(SettingError, match=rf"Study\.{method[:4]}.*rename the method"):
        run("Full", f"def {method}: pass")


def test_event_keeps_the_value_that_it_had_when_it_was_reported(run):
    result = run(
        "Lean",
        "def begin(self, peers):",
        "    event = {'counts': [0]}",
        "    for event['counts'][0] in range(1, 6): self.report_event(event)",
        "@sim.hook",
        "def measure_event(self, node, event):",
        "    if node is not None: self.record_value('n', event['counts'][0])",
    )
    assert result.custom_measures["n"]["mean"] == 3
