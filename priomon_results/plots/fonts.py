"""Chooses fonts for PNG and PDF files. For SVG, the viewer does that."""

from contextlib import suppress

lazy from matplotlib.font_manager import fontManager, get_font

FONT = "DejaVu Sans"
REGULAR_WEIGHT = 400
PLACEHOLDER_FONT = "LastResort"  # has a box for every character


def choose_fonts(text: str) -> tuple[list[str], str]:
    """Return the installed font families that `text` needs, and the characters that none has."""
    missing = {char for char in text if not char.isascii() and char.isprintable()}
    families = [FONT]
    upright = [entry for entry in fontManager.ttflist if entry.style == "normal"]
    for entry in sorted(
        upright, key=lambda e: (e.weight != REGULAR_WEIGHT, e.name != FONT, e.name)
    ):
        family = entry.name
        if missing and not family.replace(" ", "").lstrip(".").startswith(PLACEHOLDER_FONT):
            with suppress(OSError, RuntimeError):  # a font that is damaged or cannot be scaled
                font = get_font(entry.fname)
                if found := {char for char in missing if font.get_char_index(ord(char))}:
                    families.append(family)
                    missing -= found
    return list(dict.fromkeys(families)), "".join(sorted(missing))
