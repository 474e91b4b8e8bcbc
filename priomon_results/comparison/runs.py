"""Compares two groups of stored runs, and presents the result as sentences, tables and plots."""

from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from priomon_core.helpers.formatting import format_names
from priomon_results.comparison.agreement import (
    ComparisonRow,
    compare_groups,
    format_seeds,
    is_judged_by_range,
)
from priomon_results.comparison.groups import (
    Group,
    are_twins,
    check_comparable,
    find_trade,
    group_chosen_runs,
    label_groups,
    latest_group,
    select_groups,
)
from priomon_results.comparison.purposes import PurposeChange
from priomon_results.comparison.tolerances import (
    clock_uncertainty,
    processing_delay,
)
from priomon_results.formatting import (
    Findings,
    Section,
)
from priomon_results.measure.catalog import warmup_mismatch_warning
from priomon_results.measure.caveats import describe_caveats
from priomon_results.measure.entry import Summary
from priomon_results.measure.headlines import add_missed, read_leading_figures
from priomon_results.measure.names import measure_label
from priomon_results.measure.overload import overload_reason
from priomon_results.measure.purposes import PURPOSES_KEY
from priomon_results.plots.run import draw_comparison
from priomon_results.slowdown import read_slowdown
from priomon_results.stats.quantiles import (
    interval_name,
)
from priomon_results.store import Store
from priomon_results.testbed import describe_network

RANGE_NOTE = "Accepted is the range of the simulations, widened by the measure's tolerance."
# Agents cannot see how long a datagram waited for its receiver to wake up. On a host that is busy,
# but not overloaded, that adds up to this multiple of the processing delay that they do measure.
UNMEASURED_DELAY_RATIO = 2
SLOWDOWN_FOR_SHORT_WAITS = 4
_GROUP_JSON_FIELDS = ("scenario", "scenario_hash", "mode", "strategy", "code_version", "nodes")


@dataclass(frozen=True, slots=True)
class Comparison:
    """The result of comparing two groups of runs. The field `pictures` lists the plot files."""

    names: tuple[str, str]
    databases: tuple[Path, Path]
    groups: tuple[Group, Group]
    rows: Sequence[ComparisonRow]
    pictures: Sequence[Path]
    strict: bool = False

    @property
    def uses_range(self) -> bool:
        """Whether a single live run is judged by the range of its simulations."""
        return is_judged_by_range(*self.groups)

    @property
    def judged(self) -> list[ComparisonRow]:
        """The rows whose measure has a tolerance."""
        return [row for row in self.rows if row.measure.tolerance]

    @property
    def outside(self) -> list[str]:
        """The names of the measures that are outside their tolerance."""
        return [row.measure.name for row in self.rows if row.inside is False]

    @property
    def unsure(self) -> list[ComparisonRow]:
        """The rows whose difference exceeds the tolerance but is not significant."""
        return [row for row in self.rows if row.seeds_needed is not None]

    @property
    def inside(self) -> bool:
        """Whether the groups agree. An inconclusive comparison is no agreement."""
        return not (self.outside or self.inconclusive)

    @property
    def inconclusive(self) -> str | None:
        """The reason why the comparison cannot decide: an overloaded host, or too few seeds."""
        if overload := overload_reason(self._summaries()):
            return overload
        return self._measured_verdict() if self.unsure and not self.outside else None

    @property
    def verdict(self) -> str:
        """The overall result in one sentence."""
        if overload := overload_reason(self._summaries()):
            return f"inconclusive: {overload}. As measured, {self._measured_verdict()}"
        return ("inconclusive: " if self.inconclusive else "") + self._measured_verdict()

    @property
    def network(self) -> str:
        """A sentence that names the network of the live runs, or "" if there are none."""
        live = [run for group in self.groups for run in group if run.mode == "live"]
        return describe_network(run.summary for run in live)

    def _measured_verdict(self) -> str:
        parts = []
        if self.outside:
            parts.append(f"outside the tolerance: {', '.join(map(measure_label, self.outside))}")
            parts += self._suspect_host()
        if self.unsure:
            names = ", ".join(row.measure.label for row in self.unsure)
            seeds = format_seeds(max(row.seeds_needed or 0 for row in self.unsure))
            parts.append(
                f"over the tolerance, but not statistically significant: {names}; "
                f"run {seeds} per group to decide"
            )
        scope = " of the simulated range" if self.uses_range else ""
        count = len(self.judged)
        parts = parts or [f"{count} of {count} measures are within their tolerance{scope}"]
        if others := [row.measure.label for row in self._advisory_rows() if row.inside is False]:
            parts.append(f"outside, but counted only with --strict: {', '.join(others)}")
        return "; ".join(parts)

    def _suspect_host(self) -> list[str]:
        """Name the times that are outside by so little that waiting for a processor explains it."""
        live = self.groups[1][-1].summary
        unmeasured = UNMEASURED_DELAY_RATIO * (processing_delay([live]) or 0)
        labels = [row.measure.label for row in self.rows if row.is_late_by_at_most(unmeasured)]
        if not labels or overload_reason(self._summaries()):  # that has its own advice
            return []
        option = f"--slowdown {SLOWDOWN_FOR_SHORT_WAITS * read_slowdown(live)}"
        can_be_slowed = live.get("can_be_slowed", not live.get("network"))
        advice = f"with {option}" if can_be_slowed else "on idle machines"
        names = format_names(labels)
        return [f"short waits for a processor may explain {names}, so repeat the run {advice}"]

    def _advisory_rows(self) -> list[ComparisonRow]:
        """Return the rows that `strict` would add to the verdict on live runs."""
        if self.strict or not are_twins(*self.groups):
            return []
        judged = {row.measure.name for row in self.judged}
        rows = compare_groups(*self.groups, strict=True)
        return [row for row in rows if row.measure.tolerance and row.measure.name not in judged]

    def findings(self, details: bool = False) -> Findings:
        """Return the comparison as sentences, tables and a JSON document.

        Groups that differ in more than the mode are shown as a trade.
        `details` adds all other measures.
        """
        section = self.section(details)
        sections, sentences = [section], [*filter(None, [self.verdict, self.network, section.note])]
        document = self._document() | {"trade": None}
        if trade := find_trade(*self.groups):
            found = trade.findings()
            is_same_input = all(each.kind in ("release", "mode") for each in trade.causes.others)
            should_agree = is_same_input and not trade.causes.settings
            sections = [*found.sections, *(sections if details or should_agree else ())]
            exit_note = f"The exit code only says whether the runs agree ({self.verdict})."
            sentences = [*found.sentences, exit_note]
            document["trade"] = found.document
        else:
            for name, summaries in zip(self.names, self._sides(), strict=True):
                sentences += describe_caveats(summaries, f"({name})")
        if are_twins(*self.groups):
            purposes = self.purpose_section()
            sections.insert(0, purposes)  # the verdict follows the table that it is about
            sentences += filter(None, [purposes.note])
        if warning := warmup_mismatch_warning(*self._sides()):
            sentences.insert(0, warning)
        if not details:
            sentences.append("Add --details for all measures.")
        if self.pictures:
            sentences.append(f"plots: {self.pictures[0].parent}")
        return Findings(sentences, sections, document)

    def section(self, details: bool = False) -> Section:
        """Return the table of the headlines and the judged measures, or of all with `details`."""
        headings = ["measure", "priority"]
        for name, group in zip(self.names, self.groups, strict=True):
            if len(group) > 1:
                interval = "range" if self.uses_range else interval_name(len(group))
                name += f"\nmedian of {len(group)} runs [{interval}]"
            headings.append(name)
        headings += ["difference", "accepted", ""]
        run = self.groups[0][0]
        title = f"{run.nodes:,} nodes, {run.virtual_seconds:g} s"
        return Section(title, headings, self._table_rows(details), self._explain_table(), 2)

    @property
    def purposes(self) -> PurposeChange:
        """The traffic of both groups by purpose."""
        return PurposeChange(*self._sides())

    def purpose_section(self) -> Section:
        """Return the table of the traffic by purpose, which has no part in the verdict."""
        return self.purposes.section(self.names)

    def _table_rows(self, details: bool) -> list[list[str]]:
        cells = {row.measure.name: row.cells() for row in self.rows}
        for row in self._advisory_rows():
            cells[row.measure.name] = [*row.cells()[:-1], f"({row.verdict})"]
        figures = read_leading_figures(self._summaries())
        priorities = {headline.name: figure.priority for headline, figure in figures.items()}
        others = [row.measure.name for row in (self.rows if details else self.judged)]
        return [
            [cells[name][0], priorities.get(name, ""), *cells[name][1:]]
            for name in add_missed([*priorities, *others], self._summaries())
            if name in cells
        ]

    def _explain_table(self) -> str:
        notes = [RANGE_NOTE] if self.uses_range else []
        if self._advisory_rows():
            notes.append("A verdict in brackets counts only with --strict.")
        if delay := processing_delay(self._summaries()):
            notes.append(f"The agents' own processing may add {delay * 1000:.0f} ms to an update.")
        uncertainty = clock_uncertainty(self._summaries())
        if blurred := [row.measure.label for row in self.judged if row.is_blurred_by(uncertainty)]:
            notes.append(
                f"The agents' clocks may have differed by up to {uncertainty * 1000:.0f} ms, "
                f"which is too uncertain for {format_names(blurred)}, unless the orchestrator's "
                "requests took as long as their responses."
            )
        return " ".join(notes)

    def _sides(self) -> list[list[Summary]]:
        return [[run.summary for run in group] for group in self.groups]

    def _summaries(self) -> list[Summary]:
        return [run.summary for group in self.groups for run in group]

    def _document(self) -> dict[str, Any]:
        return {
            "a": self._group_document(0),
            "b": self._group_document(1),
            "rows": [row.document() for row in self.rows],
            PURPOSES_KEY: self.purposes.document(),
            "inside": self.inside,
            "strict": self.strict,
            "uses_range": self.uses_range,
            "pictures": [str(path) for path in self.pictures],
            "inconclusive": self.inconclusive,
        }

    def _group_document(self, index: int) -> dict[str, Any]:
        group = self.groups[index]
        return {
            "label": self.names[index],
            "database": str(self.databases[index]),
            **{name: getattr(group[0], name) for name in _GROUP_JSON_FIELDS},
            "runs": [run.id for run in group],
        }


def compare_stores(
    first: Path, second: Path | None, numbers: Sequence[int], folder: Path, strict: bool = False
) -> Comparison:
    """Compare two groups of stored runs, and write their plots to `folder`.

    With a `second` store, compare the latest group of each store. Otherwise compare the runs with
    the ids in `numbers`, or let `select_groups` choose if that is empty. Raises `PriomonError`.
    """
    with ExitStack() as opened:
        stores = [
            opened.enter_context(Store(path, readonly=True))
            for path in (first, second)
            if path is not None
        ]
        if len(stores) == 2:
            a, b = (latest_group(store.runs(), str(store.path)) for store in stores)
        elif numbers:
            a, b = group_chosen_runs([stores[0].run(number) for number in numbers], str(first))
        else:
            a, b = select_groups(stores[0].runs(), str(first))
        check_comparable(a, b)
        names = label_groups(a, b, (str(first), str(second or first)))
        rows = compare_groups(a, b, strict)
        groups = {
            name: [store.load(run.id) for run in group]
            for name, store, group in zip(names, (stores[0], stores[-1]), (a, b), strict=True)
        }
        return Comparison(
            names, (first, second or first), (a, b), rows, draw_comparison(groups, folder), strict
        )
