"""Characters that the default font lacks."""

import pytest

import priomon_sim as sim
from priomon_results.plots.fonts import FONT, choose_fonts


def test_other_font_is_added_only_if_needed():
    assert choose_fonts("Größe, μ") == ([FONT], "")
    families, missing = choose_fonts("\N{HIRAGANA LETTER NO}")  # matplotlib's STIX font has it
    assert (families[0], len(families), missing) == (FONT, 2, "")


@pytest.mark.verify
def test_character_without_a_font_gets_a_warning(tmp_path, monkeypatch):
    from matplotlib.font_manager import fontManager

    monkeypatch.setattr(fontManager, "ttflist", [f for f in fontManager.ttflist if f.name == FONT])
    figure = sim.run(nodes=2, duration=2, quiet=True).plot("lag", title="遅")
    with pytest.warns(UserWarning, match="lag.png: no installed font has 遅"):
        figure.save(tmp_path / "lag.png")
