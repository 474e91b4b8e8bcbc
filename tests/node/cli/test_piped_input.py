"""A file on standard input is decoded like any other file."""

import click
import pytest
from click.testing import CliRunner

from priomon_node.cli.common import read_input_line


@click.command()
def echo():
    click.echo(ascii(read_input_line().strip()))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_first_line_keeps_its_letters(encoding):
    result = CliRunner().invoke(echo, input="jörg\r\nmore\r\n".encode(encoding))
    assert result.output.strip() == ascii("jörg")


def test_other_encoding_is_refused_with_advice():
    result = CliRunner().invoke(echo, input="jörg\n".encode("cp1252"))
    assert (result.exit_code, "save the file as UTF-8" in result.output) == (1, True)
