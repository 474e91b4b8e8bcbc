"""Writes results into the docs.

A part's text replaces whatever stands between `<!-- figures: PART -->` and `<!-- end -->`.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path

from PIL import Image
from PIL.PngImagePlugin import PngInfo

from priomon_core import __version__

ROOT = Path(__file__).parents[2]
PLACE = re.compile(r"<!-- figures: (?P<part>\S+) -->\n(?P<text>(?:(?!<!--).)*)<!-- end -->", re.S)
STAMP = re.compile(rb"(\d+\.\d+\.\d+)\+[\w.-]+")  # in a caption: the release, and the code's hash
DIGEST_KEY = "Chart"  # in the metadata of a published PNG file


def find_places() -> Iterator[tuple[Path, re.Match[str]]]:
    """Yield each place for a part's text, with its page."""
    for page in [*ROOT.glob("README.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("results/*.md")]:
        for place in PLACE.finditer(page.read_text("utf-8")):
            yield page, place


def publish_text(part: str, text: str) -> None:
    """Put `text` in the place of `part`, with the release and the command. Raises `ValueError`."""
    places = [(page, place) for page, place in find_places() if place["part"] == part]
    if len(places) != 1:
        raise ValueError(f"expected one place for {part} in the pages, found {len(places)}")
    page, place = places[0]
    source = f"*Measured on PrioMon {__version__} with `make figures PARTS={part}`.*"
    before, after = place.string[: place.start("text")], place.string[place.end("text") :]
    page.write_text(f"{before}\n{text.strip()}\n\n{source}\n\n{after}", "utf-8")


def publish_picture(plot: Path, name: str) -> None:
    """Copy a plot to docs/pictures with its suffix, unless only the code's hash would change.

    That hash cannot be found among pixels, so a PNG file stores the digest of its SVG twin.
    """
    published = ROOT / "docs/pictures" / f"{name}{plot.suffix}"
    digest = _read_digest(plot.with_suffix(".svg"))
    if published.exists() and _read_digest(published) == digest:
        return
    if plot.suffix == ".svg":
        shutil.copyfile(plot, published)
        return
    metadata = PngInfo()
    metadata.add_text(DIGEST_KEY, digest)
    with Image.open(plot) as image:
        image.save(published, pnginfo=metadata, dpi=image.info["dpi"], optimize=True)


def _read_digest(picture: Path) -> str:
    """Return a digest of a chart without the code's hash, or "" for a PNG file that has none."""
    if picture.suffix == ".svg":
        return sha256(STAMP.sub(rb"\1", picture.read_bytes())).hexdigest()
    with Image.open(picture) as image:
        return str(image.info.get(DIGEST_KEY, ""))
