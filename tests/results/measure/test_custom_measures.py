"""The warm-up, the headlines and the events of custom measures, at every level."""

import pytest

import priomon_sim as sim
from priomon_core.errors import PriomonError
from priomon_results.comparison.tolerances import compared_measures
from tests.support import bare


class Clockwatcher(sim.Protocol):
    headline: str = sim.parameter("both")

    @sim.hook
    def setup(self):
        self.count_event("setups")

    def begin(self, *peers):
        self.record_value("second", self.now / 1e9, headline=self.headline)
        self.record_distribution("seconds", self.now / 1e9)


class LeanClockwatcher(Clockwatcher):
    has_replica = False


class ArrayClockwatcher(sim.ArrayProtocol):
    headline: str = sim.parameter("both")
    setup, begin = Clockwatcher.setup, Clockwatcher.begin


LEVELS = pytest.mark.parametrize("protocol", [Clockwatcher, LeanClockwatcher, ArrayClockwatcher])


def run(protocol, parameters=(), **settings):
    gossip = {"strategy": protocol, "parameters": dict(parameters)}
    return bare.run(nodes=2, duration=5.5, together=True, gossip=gossip, quiet=True, **settings)


@LEVELS
def test_warmup_is_left_out_exactly(protocol):
    result = run(protocol, measure={"custom_after": 3, "every": 5})
    means = {name: each["mean"] for name, each in result.custom_measures.items()}
    assert means == {"second": 4, "seconds": 4}
    assert "leave out the first 3 s, and so all values of 'setups'" in str(result)


def test_warmup_of_the_built_in_measures_does_not_apply():
    assert run(Clockwatcher, measure={"after": 3}).custom_measures["second"]["mean"] == 3
    with pytest.raises(PriomonError, match=r"use measure\.custom_after"):
        run(LeanClockwatcher, measure={"after": 3})


@LEVELS
@pytest.mark.parametrize(
    ("headline", "cell"),
    [("both", "5 (last), 3 (mean)"), ("last", "5 (last)"), ("mean", "3 (mean)")],
)
def test_headline_selects_what_is_shown_and_judged(protocol, headline, cell):
    result = run(protocol, {"headline": headline})
    assert f">{cell}<" in result._repr_html_()
    compared = compared_measures([{**result.summary, "network": "sockets"}])
    judged = {measure.name for measure in compared if measure.tolerance}
    assert all((f"second {part}" in judged) == (part in cell) for part in ("last", "mean"))


def test_mistakes_are_named():
    with pytest.raises(PriomonError, match="'median', expected one of both, last, mean, none"):
        run(LeanClockwatcher, {"headline": "median"})
    with pytest.raises(PriomonError, match=r"custom_after.*less than the duration"):
        run(LeanClockwatcher, measure={"custom_after": 6})


EVENTS = []


class Reporter(sim.Protocol):
    @sim.hook
    def setup(self):
        if self.me == 1:
            self.report_event("hello")

    def begin(self, peers):
        pass

    @sim.hook
    def measure_event(self, node, event):
        EVENTS.append((self.now / 1e9, node, event))
        self.count_event("observed")

    @sim.hook
    def measure_cluster(self, reports):
        self.stop_run()


class LeanReporter(Reporter):
    has_replica = False


@pytest.mark.parametrize("protocol", [Reporter, LeanReporter])
def test_events_keep_their_times_and_outlive_their_nodes(protocol):
    EVENTS.clear()
    crash = {"kind": "crash", "at": 1, "back_after": 2, "nodes": "node1"}
    result = run(protocol, faults=[crash], measure={"every": 4, "custom_after": 2})
    assert EVENTS == [
        (0, 1, "hello"),
        (1, 1, sim.RunEvent.NODE_STOPPED),
        (2, None, sim.RunEvent.WARMED_UP),
        (3, 1, sim.RunEvent.NODE_RESTARTED),
        (3, 1, "hello"),
        (4, None, sim.RunEvent.ENDED),
    ]
    assert result.custom_measures["observed"]["total"] == 4
