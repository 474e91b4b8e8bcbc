"""Naming a column changes only that column, and a column of unknown meaning is asked about."""

import re

import pytest
import yaml

import priomon_sim as sim
from priomon_sim.engine.recordings import load_trace
from priomon_sim.inputs.trace import TraceError


@pytest.fixture
def read(tmp_path):
    """Return a function that gives each machine's columns of values."""

    def read(text, metrics, stored=None, **workload):
        (tmp_path / "t.csv").write_text(text)
        off = {"cpu", "memory", "network", "storage"} - {*metrics.split()}
        scenario = sim.load(
            nodes=2,
            duration=2,
            metrics={name: {"enabled": False} for name in off},
            workload={"kind": "trace", "path": tmp_path / "t.csv", **workload},
            **({"stored_format": stored} if stored else {}),
        )
        trace = load_trace(scenario, scenario.workload)
        return dict(zip(trace.nodes, (rows.T.tolist() for rows in trace.series), strict=True))

    return read


LONG = "time,host,cpu,memory\n0,a,.25,7\n1,b,.5,8\n2,a,.75,7\n3,b,1,8"
WIDE = "time,a,b\n0,.25,.5\n2,.75,1"


@pytest.mark.parametrize("cpu", [{"scale": 100}, {"columns": "cpu", "scale": 100}])
def test_scale_leaves_the_machines_and_the_other_metrics(read, cpu):
    found = read(LONG, "cpu memory", columns={"cpu": cpu})
    assert found == {"a": [[25, 75], [7, 7]], "b": [[50, 100], [8, 8]]}


def test_scale_applies_to_a_column_per_machine(read):
    assert read(WIDE, "cpu", columns={"cpu": {"scale": 100}}) == {"a": [[25, 75]], "b": [[50, 100]]}


def test_detection_of_machines_can_be_turned_off(read):
    assert read(LONG, "memory", columns={"node": "none"}) == {"t.csv": [[7, 8, 7, 8]]}


def rows(name, values):
    return f"time,{name}\n" + "".join(f"{2 * row},{value}\n" for row, value in enumerate(values))


@pytest.mark.parametrize(
    ("text", "metric", "columns", "readings"),
    [
        (rows("cpu", [0.25, 0.5]), "cpu", "auto", [[25, 50], [0.25, 0.5]]),
        (rows("idle", [0.25, 0.5]), "cpu", {"cpu": "idle"}, [[75, 50], [99.75, 99.5]]),
        (rows("bytes_sent", [9, 9]), "network", "auto", [[0, 0], [9, 9]]),
        (rows("tx_bytes", [6, 8]), "network", {"network": "tx_bytes"}, [[1, 1], [6, 8]]),
    ],
)
def test_refusal_has_a_line_that_works_for_each_reading(read, text, metric, columns, readings):
    with pytest.raises(TraceError) as error:
        read(text, metric, columns=columns)
    lines = [yaml.safe_load(line) for line in re.findall("`(.*?)`", str(error.value))]
    assert [[*read(text, metric, **line).values()] for line in lines] == [[[r]] for r in readings]
    assert [*read(text, metric, stored=1, columns=columns).values()] == [[readings[1]]]


@pytest.mark.parametrize(
    ("name", "cells", "metric", "values"),
    [
        ("cpu_percent", [0.25, 0.5], "cpu", [0.25, 0.5]),
        ("CPU %", [0.25, 0.5], "cpu", [0.25, 0.5]),
        ("cpu", ["0.25%", "0.5%"], "cpu", [0.25, 0.5]),
        ("cpu", [0.5, 0.5], "cpu", [0.5, 0.5]),
        ("bytes_sent", [0, 0], "network", [0, 0]),
        ("net_bytes_sent", range(5000, 5060, 10), "network", [5] * 6),
        ("bytes_sent (B)", range(5000, 5060, 10), "network", [5] * 6),
    ],
)
def test_clear_column_is_read_without_a_question(read, name, cells, metric, values):
    assert [*read(rows(name, cells), metric).values()] == [[values]]
