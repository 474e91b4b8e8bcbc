"""Tests the JSON encoding and validation of assignments and events."""

from __future__ import annotations

import json
import math
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from priomon_core.config import SECOND, STRATEGIES, DetectionSettings, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.events import Event
from priomon_core.metrics import CPU, Metric, Priority
from priomon_core.state.identity import Address
from priomon_lab.experiment.assignment import (
    MAX_DURATION_NS,
    MAX_TIMEOUT_NS,
    MIN_INTERVAL_NS,
    Assignment,
    read_assignment,
)
from priomon_lab.experiment.json_fields import field_types, from_json, to_json
from priomon_node.runtime.logs import EVENT_TYPES, event_type_name
from priomon_sim.faults.actions import (
    Action,
    CutLinks,
    DegradeLinks,
    HealLinks,
    PauseNode,
    RestoreLinks,
    ResumeNode,
    SkewClock,
    StartNode,
    StopNode,
    TimedAction,
)
from priomon_sim.network.latency import Distribution
from priomon_sim.network.links import LinkModel, Loss
from tests.support.delays import constant, empirical, lognormal, normal, uniform

Json = dict[str, Any]

NANOSECONDS = st.integers(1, 2**62)
INTERVALS = st.integers(MIN_INTERVAL_NS, 2**62)
FRACTIONS = st.floats(0, 1)


def latencies() -> st.SearchStrategy[Distribution]:
    ns = st.integers(0, 2**40)
    return st.one_of(
        ns.map(constant),
        st.tuples(ns, ns).map(lambda pair: uniform(*sorted(pair))),
        st.tuples(ns, ns, ns).map(lambda three: normal(max(three), three[0], min(three))),
        st.builds(lognormal, st.integers(1, 2**30), st.floats(0, 2)),
        st.lists(ns, min_size=2, max_size=4).map(lambda values: empirical(tuple(sorted(values)))),
    )


GROUPS = st.lists(st.frozensets(st.integers(0, 2**16)), max_size=3).map(tuple)
LOSSES = st.builds(
    Loss,
    FRACTIONS,
    FRACTIONS,
    st.integers(0, 2**50),
    st.integers(0, 2**50),
    st.sampled_from(("node", "link")),
    GROUPS,
    st.booleans(),
)
MODELS = st.builds(
    LinkModel,
    latencies(),
    LOSSES,
    st.none() | st.integers(1, 2**50),
    st.integers(0, 2**50),
    FRACTIONS,
    FRACTIONS,
    st.integers(1, 2**50),
)
PRINTABLE = st.characters(exclude_categories=("C", "Z"))


@st.composite
def metrics(draw: st.DrawFn) -> tuple[Metric, ...]:
    names = draw(
        st.lists(
            st.from_regex(r"[a-z_][a-z0-9_]{0,8}", fullmatch=True).filter(str.isidentifier),
            min_size=1,
            max_size=6,
            unique=True,
        )
    )
    metric_list = []
    for name in names:
        log = draw(st.booleans())
        metric_list.append(
            Metric(
                name=name,
                unit=draw(st.text(PRINTABLE, max_size=5)),
                bound=draw(st.floats(1.1, 1e6)),
                priority=draw(st.sampled_from(Priority)),
                scale="log" if log else "linear",
                floor=draw(st.floats(1e-3, 1e6)),
                signed=not log and draw(st.booleans()),
                silence=draw(st.none() | st.floats(0.1, 1e9)),
                alarm=draw(st.none() | st.floats(-1e9, 1e9)),
                filter=draw(st.sampled_from(("none", "schedule", "bounded"))),
            )
        )
    return tuple(metric_list)


@st.composite
def actions(draw: st.DrawFn, node: int) -> tuple[TimedAction, ...]:
    """Draw actions of every type, in which each fault also ends."""
    nodes = st.frozensets(st.integers(0, 9))
    result: list[Action] = []
    for number in range(draw(st.integers(0, 3))):
        result += [
            CutLinks(number, draw(nodes), draw(nodes)),
            DegradeLinks(number, draw(nodes), draw(MODELS)),
            HealLinks(number),
            RestoreLinks(number),
        ]
        result += [
            PauseNode(node, draw(st.sampled_from(("pause", "starve")))),
            ResumeNode(node),
            SkewClock(node, draw(st.floats(0.5, 2))),
        ]
        result += [StopNode(node, draw(st.booleans())), StartNode(node, number + 2)]
    return tuple(
        zip(
            sorted(draw(st.lists(NANOSECONDS, min_size=len(result), max_size=len(result)))),
            result,
            strict=True,
        )
    )


@st.composite
def assignments(draw: st.DrawFn) -> Assignment:
    addresses = draw(
        st.lists(
            st.builds(Address, st.ip_addresses().map(str), st.integers(1, 65535)),
            min_size=1,
            max_size=5,
            unique=True,
        )
    )
    own = draw(st.integers(0, len(addresses) - 1))
    others = [index for index in range(len(addresses)) if index != own]
    metric_list = draw(metrics())
    row = st.tuples(*[st.floats(allow_infinity=False)] * len(metric_list))
    peer_lists = st.lists(st.sampled_from(others), unique=True) if others else st.just([])
    return Assignment(
        run=draw(st.text()),
        start=draw(NANOSECONDS),
        duration=draw(st.integers(1, MAX_DURATION_NS)),
        patience=draw(st.integers(1, MAX_TIMEOUT_NS)),
        seed=draw(st.integers(0, 2**63 - 1)),
        name=draw(st.from_regex(r"[a-z0-9-]{1,63}", fullmatch=True)),
        node=own,
        nodes=tuple(addresses),
        peers=tuple(draw(peer_lists)),
        metrics=metric_list,
        gossip=draw(
            st.builds(
                GossipSettings,
                st.sampled_from([*STRATEGIES.built_in]),
                st.integers(MIN_INTERVAL_NS, 2**50),
                *[st.integers(256, 2**50)] * 5,
            )
        ),
        detection=draw(
            st.builds(
                DetectionSettings, suspicion=st.integers(1, 9), phi_threshold=st.floats(0.5, 300)
            )
        ),
        sealed=draw(st.booleans()),
        sample_every=draw(INTERVALS),
        samples=draw(st.none() | st.lists(row, min_size=1, max_size=4).map(tuple)),
        follow_every=draw(INTERVALS),
        probe_every=draw(INTERVALS),
        link=draw(MODELS),
        links={target: draw(MODELS) for target in draw(peer_lists)},
        lines={place: draw(MODELS) for node in draw(peer_lists) for place in (node, ~node)},
        hops=draw(st.none() | st.tuples(*[st.integers(0, 65535)] * len(addresses))),
        actions=draw(actions(own)),
    )


def comparable(assignment: Assignment) -> Json:
    """Return the fields as a dict, with NaN replaced by a string so that it compares equal."""
    rows = assignment.samples and [
        ["nan" if math.isnan(value) else value for value in row] for row in assignment.samples
    ]
    return {
        field: rows if field == "samples" else getattr(assignment, field)
        for field in Assignment.__slots__
    }


@settings(max_examples=25)
@given(assignments())
def test_assignment_round_trip(assignment: Assignment) -> None:
    decoded = read_assignment(json.loads(json.dumps(to_json(assignment), allow_nan=False)))
    assert comparable(decoded) == comparable(assignment)
    assert [type(metric.priority) for metric in decoded.metrics] == [Priority] * len(
        decoded.metrics
    )


@pytest.mark.parametrize("event_type", EVENT_TYPES.values())
@settings(max_examples=5)
@given(data=st.data())
def test_event_round_trip(event_type: type[Event], data: st.DataObject) -> None:
    examples = {int: st.integers(0, 2**62), float: FRACTIONS, str: st.text(), bool: st.booleans()}
    fields = {name: examples[hint] for name, hint in field_types(event_type).items()}
    event = data.draw(st.builds(event_type, **fields))
    assert (
        from_json(
            "event", json.loads(json.dumps(to_json(event))), EVENT_TYPES[event_type_name(event)]
        )
        == event
    )


def document(**changes: Any) -> Json:
    """Return the JSON assignment of the second of three nodes, with `changes` applied."""
    assignment = Assignment(
        run="test 1",
        start=2**60,
        duration=SECOND,
        patience=SECOND,
        seed=1,
        name="node1",
        node=1,
        nodes=tuple(Address("10.0.0.1", 7946 + node) for node in range(3)),
        peers=(0, 2),
        metrics=(CPU,),
        gossip=GossipSettings(),
        detection=DetectionSettings(),
        sealed=False,
        sample_every=SECOND,
        samples=((50.0,), (math.nan,)),
        follow_every=SECOND // 10,
        probe_every=SECOND,
        link=LinkModel(constant(5)),
        links={2: LinkModel(uniform(1, 2))},
        lines={},
        hops=(1, 0, 3),
        actions=(
            (3, StopNode(1)),
            (4, StartNode(1, 2)),
            (5, CutLinks(1, frozenset({0, 2}), frozenset({1}))),
            (7, DegradeLinks(2, frozenset({0}), LinkModel(constant(9)))),
            (9, HealLinks(1)),
            (9, SkewClock(1, 1.5)),
        ),
    )
    result: Json = json.loads(json.dumps(to_json(assignment)))
    return result | changes


INVALID_VALUES: Json = {
    "run": 1,
    "start": "now",
    "duration": 0,
    "patience": -1,
    "seed": None,
    "name": None,
    "node": 3,
    "nodes": [["10.0.0.1"]],
    "peers": [3],
    "metrics": {},
    "gossip": [],
    "detection": None,
    "sealed": "false",  # a truthy string
    "sample_every": True,
    "samples": [[1.0, 2.0]],
    "follow_every": 2**63,
    "probe_every": 0,
    "link": {},
    "links": [[1, 5]],
    "lines": [[1, 5]],
    "hops": [[0, 1]],
    "actions": [[1, {"type": "Cuts"}]],
}


def assert_rejected(invalid: object, *fragments: str) -> None:
    with pytest.raises(SettingError) as caught:
        read_assignment(invalid)
    for fragment in fragments:
        assert fragment in str(caught.value)


def test_assignment_fixture_is_valid_and_every_field_has_invalid_test_values() -> None:
    assert read_assignment(document()).hops == (1, 0, 3)
    assert {"type"} | INVALID_VALUES.keys() == document().keys()


@pytest.mark.parametrize("field", INVALID_VALUES)
def test_missing_or_invalid_field_is_named(field: str) -> None:
    incomplete = document()
    del incomplete[field]
    assert_rejected(incomplete, "assignment: ", f"expected the field {field};")
    assert_rejected(document(**{field: INVALID_VALUES[field]}), field)


@pytest.mark.parametrize("field", sorted(document()["metrics"][0].keys() - {"type"}))
def test_missing_or_invalid_metric_field_is_named(field: str) -> None:
    metric = document()["metrics"][0]
    assert_rejected(
        document(metrics=[{name: value for name, value in metric.items() if name != field}]),
        "metrics[0]: found [",
        f"the field {field};",
    )
    assert_rejected(document(metrics=[metric | {field: []}]), f"metrics[0].{field}: found []")


@pytest.mark.parametrize("field", sorted(document()["gossip"].keys() - {"type"}))
def test_missing_or_invalid_gossip_field_is_named(field: str) -> None:
    gossip = document()["gossip"]
    assert_rejected(
        document(gossip={name: value for name, value in gossip.items() if name != field}),
        "gossip: ",
        f"the field {field};",
    )
    invalid, expected = (
        (1, "found 1, expected str") if field == "strategy" else ("1", "found '1', expected int")
    )
    assert_rejected(document(gossip=gossip | {field: invalid}), f"gossip.{field}: {expected}")


def action(**fields: Any) -> Json:
    """Return a JSON assignment with a single action."""
    return document(actions=[[1, fields]])


@pytest.mark.parametrize(
    ("invalid", "message"),
    [
        ([], "assignment: found [], expected an object"),
        (
            document(colour="red"),
            "assignment: found ['colour'], expected only the fields run, start,",
        ),
        (document(nodes=[["node1", 7947]]), "nodes: found 'node1', expected an IP address"),
        (document(nodes=[["10.0.0.1", 0]]), "nodes: found 0, expected a port from 1 to 65535"),
        (document(nodes=[]), "node: found 1, expected one of 0 nodes"),
        (
            document(nodes=[["10.0.0.1", 7947]] * 3),
            "node: found 1, expected one of 3 nodes with different addresses",
        ),
        (document(peers=[1]), "peers: found (1,), expected indexes of other nodes"),
        (document(metrics=[]), "metrics: found [], expected 1 to 56 with different names"),
        (
            document(metrics=document()["metrics"] * 2),
            "metrics: found ['cpu', 'cpu'], expected 1 to 56 with different names",
        ),
        (
            document(metrics=[{**document()["metrics"][0], "priority": 4}]),
            "metrics[0].priority: found 4",
        ),
        (
            document(metrics=[{**document()["metrics"][0], "bound": -1}]),
            "metric 'cpu': the bound must be above 0",
        ),
        (document(samples=[]), "samples: found (), expected at least one, each of 1 values"),
        (document(samples=[["high"]]), "assignment.samples[0][0]: found 'high', expected float"),
        (action(type="Starts", node=1, generation=0), "expected a generation from 1"),
        (
            action(type="Mends", cut=1),
            "actions: found HealLinks(cut=1), expected each fault to start before it ends",
        ),
        (
            action(type="Restores", change=1),
            "actions: found RestoreLinks(change=1), expected each fault to start before it ends",
        ),
        (
            action(type=[]),
            (
                "actions[0][1]: found {'type': []}, expected an object whose type is one of "
                "Stops, Starts"
            ),
        ),
        (action(type="Skews", node=1, rate=0.0), "expected a rate between 0.1 and 10"),
        (
            document(duration=MAX_DURATION_NS + 1),
            "duration: found 3600000000001, expected more than 0 and at most 3600 s",
        ),
        (
            document(patience=MAX_TIMEOUT_NS + 1),
            "patience: found 300000000001, expected more than 0 and at most 300 s",
        ),
        (
            document(follow_every=MIN_INTERVAL_NS - 1),
            "follow_every: found 999999, expected at least 1000000 ns",
        ),
        (
            document(gossip=document()["gossip"] | {"period": 1}),
            "gossip.period: found 1, expected at least 1000000 ns",
        ),
        (
            action(type="Freezes", kind="pause"),
            "actions[0][1]: found ['kind', 'type'], expected the field node",
        ),
        (
            action(type="Cuts", cut=1, sources=["a"], targets=[]),
            "actions[0][1].sources[0]: found 'a', expected int",
        ),
        (
            document(gossip=document()["gossip"] | {"strategy": "demon"}),
            "strategy: expected scuttlebutt, rumor, tree or MODULE:CLASS",
        ),
        (
            document(detection=document()["detection"] | {"detector": "claim"}),
            "detector: expected swim, phi, count, none or MODULE:CLASS",
        ),
        (document(gossip=document()["gossip"] | {"burst": 0}), "burst: expected at least 1"),
        (document(hops=[1, 0]), "hops: found (1, 0), expected 0 to 65535 to each of 3 nodes"),
        (document(hops=[1, 0, -1]), "hops: found (1, 0, -1), expected 0 to 65535"),
        (
            document(link=document()["link"] | {"latency": [0, -1]}),
            "latency: found [0.0, -1.0], expected in ns [0, value]",
        ),
        (
            document(link=document()["link"] | {"latency": [0, "5"]}),
            "link.latency[1]: found '5', expected float",
        ),
        (
            document(link=document()["link"] | {"loss": 0.2}),
            "link.loss: found 0.2, expected an object",
        ),
        (
            document(link=document()["link"] | {"loss": {"good": 10**400}}),
            "link.loss: found ['good'], expected the field usual",
        ),
        (
            document(link=document()["link"] | {"bandwidth": 1.5}),
            "link.bandwidth: found 1.5, expected int",
        ),
        (
            document(link=document()["link"] | {"queue": None}),
            "link.queue: found None, expected int",
        ),
        (
            document(link=document()["link"] | {"duplicate": 2}),
            "duplicate must be between 0 and 1, got 2",
        ),
        (
            document(link=document()["link"] | {"duplicate": True}),
            "link.duplicate: found True, expected float",
        ),
        (
            document(links=[[3, document()["link"]]]),
            "an override names the link 1 -> 3; expected nodes from 0 to 2",
        ),
    ],
)
def test_invalid_assignment_is_rejected_with_a_reason(invalid: object, message: str) -> None:
    assert_rejected(invalid, message)


@pytest.mark.parametrize(("part", "setting"), [("gossip", "strategy"), ("detection", "detector")])
def test_custom_classes_are_rejected_unless_imports_are_allowed(part: str, setting: str) -> None:
    custom = document(**{part: document()[part] | {setting: "their_module:Theirs"}})
    assert_rejected(custom, "this agent does not import their_module:Theirs on request")
    if setting == "strategy":
        with pytest.raises(SettingError, match="No module named 'their_module'"):
            read_assignment(custom, may_import=True)
    else:
        assert read_assignment(custom, may_import=True).detection.detector == "their_module:Theirs"


def test_filter_is_imported_before_the_run_starts() -> None:
    metrics = [each | {"filter": "their_module:Theirs"} for each in document()["metrics"]]
    with pytest.raises(SettingError, match="No module named 'their_module'"):
        read_assignment(document(metrics=metrics), may_import=True)


def test_emulated_links_use_the_assigned_link_models_and_hop_counts() -> None:
    links = read_assignment(document()).new_links()
    assert links.arrivals(1, 0, 100, 1_000) == (1_005,)
    (arrival,) = links.arrivals(1, 2, 100, 1_000)
    assert 1_003 <= arrival <= 1_006  # three hops of 1 to 2 ns
