"""An agent's copies leave out the libraries that only the simulator needs."""

from importlib.metadata import Distribution

import pytest

from priomon_node.installation.libraries import list_agent_requirements, list_simulator_entries

AGENT = ["click>=8", 'numpy>=2; extra == "sim"', "SQLite-Utils; extra == 'sim'"]
USUAL = [*AGENT, 'numpy>=2; platform_machine == "x86_64"', "sqlite-utils"]


def install(folder, name, *requirements):
    info = folder / f"{name}-1.dist-info"
    info.mkdir()
    lines = [f"Name: {name}", *(f"Requires-Dist: {each}" for each in requirements)]
    (info / "METADATA").write_text("\n".join(lines))
    (info / "RECORD").write_text(f"{name},,\n")
    (folder / name).touch()
    return Distribution.at(info)


@pytest.mark.parametrize("requirements", [AGENT, USUAL])
def test_simulator_is_required_only_as_an_extra(tmp_path, requirements):
    assert list_agent_requirements(install(tmp_path, "priomon", *requirements)) == AGENT


@pytest.mark.parametrize(
    ("requirements", "of_plugin", "left_out"),
    [
        (USUAL, [], {"numpy", "sqlite_utils", "tabulate"}),
        (USUAL, ["numpy"], {"sqlite_utils", "tabulate"}),
        (AGENT, [], set()),  # the user has asked for them
    ],
)
def test_libraries_that_something_else_needs_are_kept(tmp_path, requirements, of_plugin, left_out):
    for name in ("click", "numpy", "tabulate"):
        install(tmp_path, name)
    install(tmp_path, "sqlite_utils", "click", "tabulate")
    install(tmp_path, "plugin", *of_plugin)
    priomon = install(tmp_path, "priomon", *requirements)
    assert list_simulator_entries(priomon, [str(tmp_path)]) == left_out
