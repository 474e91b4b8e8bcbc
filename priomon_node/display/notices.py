"""Arranges the cluster's current problems for a terminal, as the web page does."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from priomon_core.helpers.formatting import format_names
from priomon_node.runtime.types import Json


def group_notices(notices: Sequence[Json]) -> list[Json]:
    """Return one notice for each cause, whose text names its effects. Silenced ones come last."""
    notices = [notice for notice in notices if not notice.get("repeats")]
    indices = {notice["id"]: index for index, notice in enumerate(notices) if notice.get("id")}
    effects: dict[int, list[Json]] = {}
    for index, notice in enumerate(notices):
        root = _find_root(index, notices, indices)
        effects.setdefault(root, [])
        if root != index:
            effects[root].append(notice)
    groups = [_summarize(notices[root], found) for root, found in effects.items()]
    return sorted(groups, key=lambda notice: bool(notice.get("silenced")))


def _find_root(start: int, notices: Sequence[Json], indices: Mapping[str, int]) -> int:
    """Return the index of the notice at the end of a chain of causes."""
    chain = [start]
    while (cause := indices.get(notices[chain[-1]].get("cause", ""))) is not None:
        if cause in chain:  # a cycle must not hide its members
            return start
        chain.append(cause)
    return chain[-1]


def _summarize(notice: Json, effects: Sequence[Json]) -> Json:
    text = notice["text"]
    if notice.get("resolves"):
        text += f" It resolves {notice['resolves']}."
    if effects:  # they precede the details, which a narrow terminal cuts off
        title, _, details = text.partition(". ")
        names = format_names(sorted({effect["subject"]["name"] for effect in effects}))
        text = f"{title.removesuffix('.')}. It affects {names}. {details}".rstrip()
    return notice | {"text": f"Silenced: {text}" if notice.get("silenced") else text}
