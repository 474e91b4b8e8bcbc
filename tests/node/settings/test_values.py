"""Tests the parsers of general values, and the reader of settings files."""

import pytest

from priomon_node.settings.values import RawValue, parse_bool, read_file


def test_switch_may_be_on_or_off():
    assert [parse_bool(RawValue(text, "")) for text in ("on", "Off")] == [True, False]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_file_with_a_byte_order_mark_is_read(tmp_path, encoding):
    file = tmp_path / "agent.yaml"
    file.write_bytes("\N{BYTE ORDER MARK}name: büro\r\n".encode(encoding))
    assert read_file(file)["name"].value == "büro"
