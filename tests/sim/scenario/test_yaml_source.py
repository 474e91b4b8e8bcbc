"""Tests of the strict YAML reader and its source locations."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.scenario.yaml_source import LONG_TEXT, Location, Source, parse_scalar, read_yaml


def source(folder: Path, text: str | bytes) -> Source:
    path = folder / "it.yaml"
    path.write_bytes(text.encode() if isinstance(text, str) else text)
    return read_yaml(path)


def problems_of(folder: Path, text: str | bytes) -> list[str]:
    """Return the problems of an invalid file, without the folder."""
    with pytest.raises(ScenarioError) as error:
        source(folder, text)
    return [str(problem).removeprefix(f"{folder}/") for problem in error.value.problems]


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("1e-3", 0.001),
        ("1E3", 1000.0),
        (".5", 0.5),
        ("-2.", -2.0),
        ("12", 12),
        ("+3", 3),
        ("010", 10),
        ("0o17", 15),
        ("0x1F", 31),
        ("true", True),
        ("false", False),
        ("~", None),
        ("null", None),
        (".inf", float("inf")),
        ("yes", "yes"),
        ("no", "no"),
        ("on", "on"),
        ("off", "off"),
        ("True", "True"),
        ("1:30", "1:30"),
        ("1_000", "1_000"),
        ("2026-01-31", "2026-01-31"),
        ("10 ms", "10 ms"),
        ("9" * 5000, float("inf")),
    ],
)
def test_plain_scalars_follow_yaml_1_2(tmp_path: Path, text: str, value: object) -> None:
    read_value = source(tmp_path, f"a: {text}\n").data["a"]
    assert read_value == value
    assert type(read_value) is type(value)


@pytest.mark.parametrize("text", ["'12'", '"12"', "!!str 12"])
def test_quoted_scalars_are_text(tmp_path: Path, text: str) -> None:
    assert source(tmp_path, f"a: {text}\n").data == {"a": "12"}


@given(st.one_of(st.integers(), st.floats(allow_nan=False)))
def test_numbers_round_trip_through_parse_scalar(number: float) -> None:
    text = repr(number).replace("inf", ".inf")
    assert parse_scalar(text) == number


def test_keys_and_values_have_locations(tmp_path: Path) -> None:
    parsed = source(tmp_path, "nodes: 5\nnetwork:\n  loss: 120%\n  links: [{to: b}, {to:   c}]\n")
    file = str(tmp_path / "it.yaml")
    assert parsed.data == {
        "nodes": 5,
        "network": {"loss": "120%", "links": [{"to": "b"}, {"to": "c"}]},
    }
    assert parsed.location_of(("network", "loss")) == Location(file, 3, 9)
    assert parsed.location_of(("network", "loss"), key=True) == Location(file, 3, 3)
    assert parsed.location_of(("network", "links", 1, "to")) == Location(file, 4, 27)
    assert parsed.location_of(("network", "queue")) == Location(file, 3, 3), (
        "a missing key gets the location of its mapping"
    )


def test_duplicate_keys_are_rejected_with_both_locations(tmp_path: Path) -> None:
    assert problems_of(tmp_path, "a: 1\nb:\n  c: 1\n  d: 2\n  c: 3\na: 2\n") == [
        "it.yaml:5:3: b.c: duplicate key (first at line 3, column 3)",
        "it.yaml:6:1: a: duplicate key (first at line 1, column 1)",
    ]


def test_anchors_and_merges_keep_their_locations(tmp_path: Path) -> None:
    text = (
        "one: &one {x: 1, y: 1}\ntwo: &two {x: 2, z: 2}\nall: {<<: [*one, *two], y: 3}\ncopy: "
        "*one\nboth: {<<: *one, also: *one}\n"
    )
    parsed = source(tmp_path, text)
    assert parsed.data["all"] == {"x": 1, "y": 3, "z": 2}
    assert parsed.data["copy"] == {"x": 1, "y": 1}
    assert parsed.data["both"] == {"x": 1, "y": 1, "also": {"x": 1, "y": 1}}
    assert parsed.location_of(("all", "z")).line == 2, (
        "a merged value keeps the location of its anchor"
    )
    assert parsed.location_of(("all", "y")).line == 3


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (
            "",
            (
                "it.yaml:1:1: the file is empty, expected a scenario with at least nodes and "
                "duration"
            ),
        ),
        (
            "# only a comment\n",
            (
                "it.yaml:1:1: the file is empty, expected a scenario with at least nodes and "
                "duration"
            ),
        ),
        (
            "- 1\n- 2\n",
            "it.yaml:1:1: found a list at the top level, expected a mapping such as 'nodes: 50'",
        ),
        (
            "null\n",
            "it.yaml:1:1: found nothing at the top level, expected a mapping such as 'nodes: 50'",
        ),
        ("a: 1\n---\nb: 1\n", "it.yaml:2:1: not YAML: but found another document"),
        (
            "a: b: c\n",
            (
                "it.yaml:1:5: not YAML: found a second colon; "
                "put a space after a key's colon (nodes: 10), and quote text that contains a colon"
            ),
        ),
        ("a: [1, 2\n", "it.yaml:2:1: not YAML: expected ',' or ']', but got '<stream end>'"),
        ("a:\n\t- 1\n", "it.yaml:2:1: not YAML: found a tab; indent with spaces"),
        ("a: *b\n", "it.yaml:1:4: not YAML: found undefined alias 'b'"),
        ("a: 1\nb: \x01\n", "it.yaml:2:4: not YAML: the character '\\x01' is not allowed"),
        (
            b"\x89PNG\r\n",
            "it.yaml:1:1: found byte 0x89, expected a scenario in YAML; save the file as UTF-8",
        ),
        (
            b"a: 1\nb: \xff\n",
            "it.yaml:2:4: found byte 0xff, expected a scenario in YAML; save the file as UTF-8",
        ),
        (
            "a: !!python/object:os.system x\n",
            "it.yaml:1:4: a: found the tag !!python/object:os.system, expected a plain value",
        ),
        ("a: !!set {b}\n", "it.yaml:1:4: a: found the tag !!set, expected a plain mapping or list"),
        ("[a]: 1\n", "it.yaml:1:1: found a list or a mapping as a key, expected text"),
        (
            "a: &a [*a]\n",
            "it.yaml:1:4: a[0]: found an alias that refers to its own container",
        ),
        (
            "a: {<<: 3}\n",
            ("it.yaml:1:9: a: expected a mapping or a list of mappings after '<<'"),
        ),
        (
            'a: "\\UFFFFFFFF"\n',
            "it.yaml:1:1: not YAML: an escape sequence is not a valid character",
        ),
        ("a: " + "[" * 3000, "it.yaml:1:1: not YAML: lists or mappings are nested too deeply"),
    ],
)
def test_invalid_yaml_is_rejected_with_its_location(
    tmp_path: Path, text: str | bytes, problem: str
) -> None:
    assert problems_of(tmp_path, text) == [problem]


@pytest.mark.verify
def test_exponential_aliases_are_rejected(tmp_path: Path) -> None:
    levels = "".join(f"l{n}: &l{n} [{', '.join([f'*l{n - 1}'] * 10)}]\n" for n in range(1, 9))
    (problem,) = problems_of(tmp_path, f"l0: &l0 [1]\n{levels}")
    assert "found more than 500,000 keys and values" in problem


@pytest.mark.verify
def test_long_list_of_faults_is_ordinary_and_a_far_longer_list_is_rejected(tmp_path: Path) -> None:
    faults = "".join(
        f"- {{kind: crash, at: {n} s, nodes: node1, for: 1 s}}\n" for n in range(13_000)
    )
    assert len(source(tmp_path, "faults:\n" + faults).data["faults"]) == 13_000
    (problem,) = problems_of(tmp_path, "a: [" + "1," * 1_900_000 + "]")
    assert problem.endswith("found more than 500,000 keys and values, which is the limit")


def test_nesting_is_limited_also_through_aliases(tmp_path: Path) -> None:
    assert source(tmp_path, "a: " + "[" * 49 + "]" * 49)
    (problem,) = problems_of(tmp_path, f"a: &a {'[' * 49}{']' * 49}\nb: [*a]")
    assert "more than 50 levels of nesting" in problem


def test_oversized_file_is_rejected(tmp_path: Path) -> None:
    (problem,) = problems_of(tmp_path, b"a" * 4_000_001)
    assert problem == "it.yaml:1:1: found more than 4000000 bytes, expected a scenario in YAML"


def test_missing_file_and_folder_are_rejected(tmp_path: Path) -> None:
    with pytest.raises(ScenarioError) as error:
        read_yaml(tmp_path / "none.yaml")
    assert (
        str(error.value)
        == f"{tmp_path}/none.yaml: cannot be read: no such file or directory; expected a YAML file"
    )
    with pytest.raises(ScenarioError, match="cannot be read: is a directory"):
        read_yaml(tmp_path)


PLAIN = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text(),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(), inner, max_size=4),
    max_leaves=20,
)


@given(data=st.dictionaries(st.text(), PLAIN, min_size=1, max_size=4))
@settings(deadline=None)
def test_output_of_pyyaml_is_read_back_unchanged(
    tmp_path_factory: pytest.TempPathFactory, data: dict[str, Any]
) -> None:
    written = yaml.safe_dump(data)  # it quotes all text that YAML 1.1 takes for something else
    assert source(tmp_path_factory.mktemp("yaml"), written).data == data


def test_override_replaces_a_value_and_its_source_location(tmp_path: Path) -> None:
    parsed = source(
        tmp_path, "gossip: {fanout: 1, period: 1 s}\nnetwork: {loss: {kind: x, a: 1}}\n"
    )
    for name, text in (
        ("gossip.fanout", "3"),
        ("network.loss", "20%"),
        ("topology.kind", "ring"),
        ("nodes", "1e3"),
    ):
        parsed.override(name, text)
    assert parsed.data == {
        "gossip": {"fanout": 3, "period": "1 s"},
        "network": {"loss": "20%"},
        "topology": {"kind": "ring"},
        "nodes": 1000.0,
    }
    problem = parsed.location_of(("gossip", "fanout")).problem(("gossip", "fanout"), "too many")
    assert str(problem) == "--set gossip.fanout: too many"
    assert parsed.location_of(("network", "loss", "a")) == Location("--set network.loss"), (
        "locations inside a replaced value are removed"
    )
    assert parsed.location_of(("gossip", "period")).line == 1


@pytest.mark.parametrize(
    ("name", "text", "problem"),
    [
        (
            "gossip..fanout",
            "3",
            "--set gossip..fanout: expected keys joined by dots, such as gossip.fanout=3",
        ),
        ("", "3", "--set : expected keys joined by dots, such as gossip.fanout=3"),
        ("list.2", "3", "--set list.2: list is a list of 2; expected an index, counted from 0"),
        (
            "list.x.y",
            "3",
            "--set list.x.y: list is a list of 2; expected an index, counted from 0",
        ),
        ("nodes.x", "3", "--set nodes.x: nodes is 5, which has no keys; set it as a whole"),
        ("nodes", "[1", "--set nodes: not YAML: expected ',' or ']', but got '<stream end>'"),
    ],
)
def test_invalid_overrides_are_rejected(tmp_path: Path, name: str, text: str, problem: str) -> None:
    parsed = source(tmp_path, "nodes: 5\nlist: [1, {a: 2}]\n")
    with pytest.raises(ScenarioError) as error:
        parsed.override(name, text)
    assert str(error.value) == problem
    assert parsed.data == {"nodes": 5, "list": [1, {"a": 2}]}


def test_overrides_address_list_items_by_index(tmp_path: Path) -> None:
    parsed = source(tmp_path, "faults:\n  - {kind: crash, nodes: 3}\n  - {kind: pause}\n")
    for name, text in (
        ("faults.0.nodes", "5"),
        ("faults.1", "{kind: leave}"),
        ("faults.1.at", "2 s"),
    ):
        parsed.override(name, text)
    assert parsed.data == {
        "faults": [{"kind": "crash", "nodes": 5}, {"kind": "leave", "at": "2 s"}]
    }
    assert parsed.location_of(("faults", 0, "nodes")) == Location("--set faults.0.nodes")
    assert parsed.location_of(("faults", 0, "kind")).line == 2
    assert parsed.location_of(("faults", 1, "kind")) == Location("--set faults.1")


def test_no_break_space_after_a_key_is_explained(tmp_path):
    path = tmp_path / "copied.yaml"
    path.write_text("nodes:\N{NO-BREAK SPACE}10\nduration: 5 s\n", "utf-8")
    with pytest.raises(ScenarioError, match=r"copied\.yaml:1:7: not YAML: found a no-break space"):
        read_yaml(path)


@pytest.mark.parametrize("typed", ["loss20", "scenarios/los20.yaml", "scenario/Loss20.yml"])
def test_missing_scenario_gets_the_closest_name(typed, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("scenarios").mkdir()
    for name in ("loss20", "live20"):
        Path(f"scenarios/{name}.yaml").touch()
    with pytest.raises(ScenarioError, match=r"did you mean 'scenarios.loss20\.yaml'"):
        read_yaml(Path(typed))


def test_shipped_scenario_is_suggested_only_where_it_would_run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ScenarioError, match=r"did you mean 'scenarios.loss20\.yaml'"):
        read_yaml(Path("los20"))
    Path("scenarios").mkdir()
    with pytest.raises(ScenarioError, match="expected a YAML file"):
        read_yaml(Path("los20"))


@pytest.mark.parametrize(
    "text",
    [
        "a: &x {b: no, c: '1', d: 1e-3, é: [010, ~, 1:30]}\ne: {<<: *x, c: \"😀\"}\nf: |\n  g\n",
        "a: 1\r\na: 2\r\n",
        "a: !!binary x\n",
        "a:\n\tb: 1\n",
        "a: b: c\n",
        "a: 1\n---\nb: 2\n",
        "a: &x [*x]\n",
    ],
)
def test_long_file_is_read_like_a_short_one(tmp_path, text):
    def read(padding):
        (tmp_path / "s.yaml").write_text(f"#{' ' * padding}\n{text}", newline="")
        try:
            return read_yaml(tmp_path / "s.yaml")
        except ScenarioError as error:
            return str(error)

    assert read(LONG_TEXT) == read(0)
