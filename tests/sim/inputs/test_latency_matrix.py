"""Latency matrices without names, as public data sets have them."""

import pytest

from priomon_sim.inputs.csv_file import TraceError
from priomon_sim.inputs.latency_matrix import LatencyMatrix


@pytest.mark.parametrize("separator", [" ", "   ", "\t", ",", ";"])
@pytest.mark.parametrize("has_trailing_separator", [False, True])
def test_square_of_numbers_is_read(tmp_path, separator, has_trailing_separator):
    end = separator * has_trailing_separator + "\n"
    rows = ["0 120 130", "121 0 -1", "131 45.5 0"]
    (tmp_path / "m").write_text("".join(row.replace(" ", separator) + end for row in rows))
    matrix = LatencyMatrix(tmp_path / "m")
    assert matrix.regions == ["region0", "region1", "region2"]
    assert matrix.between(range(3)).tolist() == [[0, 120, 130], [121, 0, 45.5], [131, 45.5, 0]]
    assert "131 ms" in matrix.notes[0]


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("0,1,2\n1,0,2", "2 rows of 3 numbers are no square"),
        (",0,1\n0,,5\n1,5,", "must contain a letter"),
        (",64500,64510\n64500,0,5\n64510,5,0", "must contain a letter"),
        ("0;5\n-2;0", "m:2: .*expected a latency"),
    ],
)
def test_other_tables_of_numbers_are_refused(tmp_path, text, cause):
    (tmp_path / "m").write_text(text)
    with pytest.raises(TraceError, match=cause):
        LatencyMatrix(tmp_path / "m")


@pytest.mark.parametrize("text", ["0,1,2\n" * 5001, "0," * 5002 + "\n"], ids=["rows", "columns"])
def test_regions_are_limited(tmp_path, text):
    (tmp_path / "m").write_text(text)
    with pytest.raises(TraceError, match="more than 5,000 regions"):
        LatencyMatrix(tmp_path / "m")
