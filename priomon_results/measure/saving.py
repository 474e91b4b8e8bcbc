"""Attributes a run's saving vs. JSON to the encoding, the protocol and the priority filter.

The baseline is the original prototype (the strategy `demon`): in every round, each node exchanges
every node's record as JSON with three others, whether or not anything changed. Three steps lead
from the baseline to the run. Each step divides the traffic by a factor, and the product of the
factors is the total saving:

1. encoding: the same exchange in PrioMon's binary format;
2. protocol: the run's strategy, with every sample published;
3. filter: the run itself.

The traffic of the baseline and of step 1 is calculated, assuming that all nodes run and nothing is
retransmitted. Separating steps 2 and 3 requires a run without the filter, which the `saving`
command performs. The factors depend on the order of the steps, so that command also measures an
alternative order ("rungs" in its JSON output), in which the filter is added before digest exchange
is replaced by push gossip.

Less traffic can cost accuracy, so every bandwidth saving is reported with the lag and the share of
values within their error bound. A run on a saturated line sends what fits, not what the protocol
needs, and one whose updates never arrive has nothing to forward. Their traffic is never used.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any

import numpy as np

from priomon_core.config import UDP_IPV4_HEADERS
from priomon_core.metrics import Metric
from priomon_results.formatting import (
    PLACEHOLDER,
    Findings,
    Section,
    format_bytes,
    format_factor,
    format_number,
    format_percent,
    short_class_name,
)
from priomon_results.measure.bottleneck import is_congested
from priomon_results.measure.built_in import BYTES_KEY, COMMON_ENTRIES, TRUE_ERROR_ENTRY
from priomon_results.measure.catalog import describe_yardstick, spreads_metrics
from priomon_results.measure.caveats import UNDELIVERED, allows_saving
from priomon_results.measure.entry import Summary
from priomon_results.measure.every_update_once import (
    AGE_BYTES,
    MAX_PAYLOAD_BYTES,
    level_sizes,
    mask_size,
    varint_sizes,
)
from priomon_results.measure.staleness import Publications
from priomon_results.measure.traffic_cut import Figures, TrafficCut, read_cut
from priomon_results.schema import Run
from priomon_results.store import Store
from priomon_results.stored_summaries import parse_summary

PROTOTYPE_STRATEGY = "demon"
DIGEST_STRATEGY = "scuttlebutt"
# The values of "ideas" in the JSON document, which name the optimization that each step adds.
CODEC_IDEA = "binary codec"
NO_RESEND_IDEA = "nothing sent twice"
FILTER_IDEA = "filter"
NO_DIGEST_IDEA = "no digest"
WORST_METRIC_ERROR = next(entry for entry in COMMON_ENTRIES if entry.name == "error")
BASELINE_BEHAVIOUR = "sends all state as JSON in every round"
DOCUMENT_KEYS = (
    "total",
    "by_encoding",
    "by_encoding_and_protocol",
    "by_filter",
    "accuracy",
    "within_bound",
    "unfiltered",
)
HEADINGS = ("step", "sent per node", "saving", "accuracy", "lag p99 (s)", "true error p99 (bounds)")
# For a run whose summary has no `truth`.
SAMPLE_HEADINGS = (*HEADINGS[:3], "accuracy against the samples", HEADINGS[4], "error p99 (bounds)")
TABLE_NOTE = (
    "Each row adds one change to the row above, and the savings multiply. Accuracy is the share "
    "of the time in which values are within their error bound. The error is that of the worst "
    "metric, in multiples of its bound. Every step pays the same headers and encryption per "
    "datagram. Computed rows assume no failures or retransmissions."
)
PROTOCOL_INCREASE_NOTE = (
    "The protocol's factor is below 1: the run also pays for any acknowledgements, repairs, urgent "
    "updates and failure detection, which the computed exchange leaves out. That matters most in a "
    "small cluster, whose whole state fits into a datagram."
)
FILTER_INCREASE_NOTE = (
    "The filter's factor is below 1: it skipped too few samples to save more than two runs differ "
    "by chance."
)
CONGESTION_NOTE = (
    "No saving is given for a saturated line, which limits the traffic by itself. "
    "To measure the saving, remove the bandwidth limits."
)
UNDELIVERED_NOTE = "No saving is given for a run in which most updates never arrive."
SAVING_RUNS = "saving_runs"  # the key under which `with_saving_runs` adds summaries to a run's own

PROTOTYPE_FANOUT = 3
# The measured size of the prototype's messages (results/reference/seed_traffic.csv).
JSON_EXCHANGE_BYTES = 2780  # per exchange
JSON_RECORD_BYTES = 648  # per node in the exchange
# Sizes in the binary format.
KEY_BYTES = 4  # identifies an origin in a delta
DIGEST_HEADER_BYTES = 12
COUNT_BYTES = 2  # the number of entries
type Variant = tuple[str, bool]
"""A strategy name, and whether the priority filter is on."""


@dataclass(frozen=True, slots=True)
class Step:
    """The traffic per node after one optimization, as a row in the table of bandwidth savings.

    The field `summary` is the summary of the run that measured the traffic. The field is empty if
    the traffic was calculated instead.
    """

    name: str
    bytes_per_second: float
    summary: Summary

    @property
    def within_bound(self) -> float | None:
        """The share of the nodes' values that were within their bound of the latest sample."""
        return (self.summary.get("within_bound") or {}).get("share")

    @property
    def accuracy(self) -> float | None:
        """The same share against the true values, if the run has measured it."""
        share: float | None = self.summary.get("truth", {}).get("accuracy", self.within_bound)
        return share


@dataclass(frozen=True, slots=True)
class Saving:
    """A run's bandwidth saving over the baseline, broken down into successive optimizations.

    The field `by_filter` is the factor by which the priority filter reduces the traffic, or None if
    no unfiltered run was measured.
    """

    steps: Sequence[Step]
    by_filter: float | None

    @property
    def total(self) -> float:
        """The total saving factor: the baseline's traffic divided by the run's traffic."""
        return self.steps[0].bytes_per_second / self.steps[-1].bytes_per_second

    @property
    def by_encoding(self) -> float:
        """The factor by which the binary encoding alone reduces the baseline's traffic."""
        return self.steps[0].bytes_per_second / self.steps[1].bytes_per_second

    @property
    def cut(self) -> TrafficCut | None:
        """The last step, if it is that of the filter and both of its sides were measured."""
        without, own = (step.summary for step in self.steps[-2:])
        return TrafficCut(Figures.of(own), Figures.of(without)) if without else None

    def describe(self) -> str:
        """Return a sentence with the total and its factors."""
        return (
            f"The saving vs. JSON is {format_factor(self.total)}: {self.breakdown()}. Its baseline "
            f"{BASELINE_BEHAVIOUR}; {self.basis()}."
        )

    def basis(self) -> str:
        """Say whether the baseline is computed, and whether the warm-up is left out."""
        baseline = "simulated" if self.steps[0].summary else "computed"
        warmup = "left out" if self.steps[-1].summary.get("start_up") else "included"
        return f"the baseline is {baseline}, and the warm-up is {warmup}"

    def explain_increases(self) -> str:
        """Explain the steps that add traffic, or return "" if every step saves some."""
        notes = (PROTOCOL_INCREASE_NOTE, FILTER_INCREASE_NOTE)
        return " ".join(
            note
            for note, (before, step) in zip(notes, pairwise(self.steps[1:]), strict=False)
            if step.bytes_per_second > before.bytes_per_second
        )

    def breakdown(self) -> str:
        """Describe the factors, such as "50x from the encoding, 8x from the protocol ..."."""
        if self.by_filter is None:
            return (
                f"{format_factor(self.by_encoding)} from the encoding, "
                f"{format_factor(self.total / self.by_encoding)} from the protocol and the filter"
            )
        return (
            f"{format_factor(self.total / self.by_filter)} from the encoding and the protocol, "
            f"{format_factor(self.by_filter)} from the filter"
        )


def find_saving(strategy: str, measured: Mapping[Variant, Summary]) -> Saving | None:
    """Return the bandwidth saving of `strategy`, given the summaries of the `measured` variants.

    Return None for the baseline itself, and for a run that sent no metrics or did not do its job.
    """
    if not allows_saving(measured.get((strategy, True), {})):
        return None
    measured = _without_failures(measured)
    filtered = measured.get((strategy, True))
    unfiltered = measured.get((strategy, False))
    summary = filtered or unfiltered or {}
    if not spreads_metrics(summary):
        return None
    computed = summary.get("prototype_bytes_per_node_per_second")
    encoded = summary.get("prototype_in_our_codec_bytes_per_node_per_second")
    if strategy == PROTOTYPE_STRATEGY or not computed or not encoded or not summary[BYTES_KEY]:
        return None
    if baseline := measured.get((PROTOTYPE_STRATEGY, False)):
        steps = [Step("baseline: all state as JSON", baseline[BYTES_KEY], baseline)]
    else:
        steps = [Step("baseline: all state as JSON (computed)", computed, {})]
    steps.append(Step("+ binary encoding (computed)", encoded, {}))
    name = f"+ {short_class_name(strategy)} protocol"
    if not unfiltered:
        steps.append(Step(f"{name} and priority filter", summary[BYTES_KEY], summary))
        return Saving(steps, None)
    steps.append(Step(name, unfiltered[BYTES_KEY], unfiltered))
    if filtered:
        steps.append(Step("+ priority filter", filtered[BYTES_KEY], filtered))
    return Saving(steps, unfiltered[BYTES_KEY] / summary[BYTES_KEY])


def _without_failures(measured: Mapping[Variant, Summary]) -> dict[Variant, Summary]:
    return {variant: summary for variant, summary in measured.items() if allows_saving(summary)}


def explain_missing_factors(strategy: str, measured: Mapping[Variant, Summary]) -> str:
    """Return why a saving or its filter's factor is not given, or "" if that needs no note."""
    saving = find_saving(strategy, measured)
    own = [summary for (name, _), summary in measured.items() if name == strategy]
    if any(map(is_congested, own)):
        if saving is None:
            return CONGESTION_NOTE
        return "The filter's own factor is unknown, because a line is saturated without the filter."
    if any(map(UNDELIVERED.applies, own)):
        if saving is None:
            return UNDELIVERED_NOTE
        return "The filter's own factor is unknown, because most updates never arrive without it."
    if saving is None or saving.by_filter is not None:
        return ""
    return (
        "To measure the protocol and the filter separately: python -m priomon_sim saving SCENARIO"
    )


def saving_findings(strategy: str, measured: Mapping[Variant, Summary]) -> Findings | None:
    """Return the bandwidth saving of `strategy` as a sentence, a table and a JSON document."""
    saving = find_saving(strategy, measured)
    explanation = explain_missing_factors(strategy, measured)
    document: dict[str, Any] = {**dict.fromkeys(DOCUMENT_KEYS), "rungs": []}
    if saving is None:
        return Findings([explanation], [], document) if explanation else None
    measured = _without_failures(measured)
    explanation = f"{saving.explain_increases()} {explanation}".strip()
    last = saving.steps[-1]
    sentences = [f"{saving.cut.describe()}."] if saving.cut else []
    sentences.append(saving.describe())
    if last.accuracy is not None and not (saving.cut and saving.cut.describe_price()):
        sentences.append(
            f"{format_percent(last.accuracy)} of the nodes' values are within their error bound"
            f"{describe_yardstick([last.summary])}."
        )
    rows = [_step_cells(saving.steps[0], None)]
    rows += [
        _step_cells(step, before.bytes_per_second / step.bytes_per_second)
        for before, step in pairwise(saving.steps)
    ]
    rows.append(_step_cells(replace(saving.steps[-1], name="total vs. JSON"), saving.total))
    sentences += filter(None, [explanation])
    note = f"{TABLE_NOTE} {explanation}".rstrip()

    document |= {
        "total": saving.total,
        "by_encoding": saving.by_encoding,
        "accuracy": last.accuracy,
        "within_bound": last.within_bound,
        "rungs": _rungs(strategy, measured),
    }
    if saving.by_filter is not None:
        document["by_encoding_and_protocol"] = saving.total / saving.by_filter
    if (strategy, True) in measured and (strategy, False) in measured:
        document["by_filter"] = saving.by_filter
        document["unfiltered"] = _rung(
            f"beside: {strategy}, every sample", measured[strategy, False]
        )
    headings = HEADINGS if "truth" in last.summary else SAMPLE_HEADINGS
    return Findings(sentences, [Section("Saving vs. JSON", headings, rows, note)], document)


def _step_cells(step: Step, factor: float | None) -> list[str]:
    lag = step.summary.get("lag_seconds", {}).get("p99")
    error = WORST_METRIC_ERROR.value(step.summary)["p99"] if step.summary else None
    if "truth" in step.summary:
        error = TRUE_ERROR_ENTRY.value(step.summary)
    traffic = f"{format_bytes(step.bytes_per_second)}/s"
    return [
        step.name,
        traffic,
        PLACEHOLDER if factor is None else format_factor(factor),
        format_percent(step.accuracy),
        format_number(lag),
        format_number(error),
    ]


def _rungs(strategy: str, measured: Mapping[Variant, Summary]) -> list[dict[str, Any]]:
    """Return the traffic after each successive optimization, as JSON data.

    The order is binary encoding, digest exchange, priority filter, push gossip. A step that was not
    measured is merged into the next one.
    """
    is_filtered = (strategy, True) in measured
    own = (strategy, is_filtered)
    summary = measured[own]
    if prototype := measured.get((PROTOTYPE_STRATEGY, False)):
        rungs = [_rung("the prototype", prototype)]
    else:
        computed = {BYTES_KEY: summary["prototype_bytes_per_node_per_second"]}
        rungs = [_rung("the prototype (computed)", computed)]
    encoded = {BYTES_KEY: summary["prototype_in_our_codec_bytes_per_node_per_second"]}
    rungs.append(_rung("the same in our codec (computed)", encoded, CODEC_IDEA))

    steps = {(DIGEST_STRATEGY, False): NO_RESEND_IDEA}
    steps.setdefault((DIGEST_STRATEGY, is_filtered), FILTER_IDEA)
    steps.setdefault(own, NO_DIGEST_IDEA)
    ideas: list[str] = []
    for variant, idea in steps.items():
        ideas.append(idea)
        if not measured.get(variant):
            continue
        if variant == own:
            name = f"{strategy} (this run)"
        else:
            samples = "filtered" if variant[1] else "every sample"
            name = f"{DIGEST_STRATEGY}, {samples}"
        rungs.append(_rung(name, measured[variant], *ideas))
        ideas = []
    for previous, rung in pairwise(rungs):
        rung["factor"] = previous[BYTES_KEY] / rung[BYTES_KEY]
    return rungs


def _rung(name: str, summary: Summary, *ideas: str) -> dict[str, Any]:
    """Return the traffic, lag and error after one bandwidth optimization, as JSON data.

    Lag and error are empty if the traffic was calculated rather than measured in a run.
    """
    errors = WORST_METRIC_ERROR.value(summary) if "error_in_bounds" in summary else {}
    return {
        "name": name,
        "ideas": ideas,
        "computed": not errors,
        BYTES_KEY: summary[BYTES_KEY],
        "factor": None,
        "lag_seconds": summary.get("lag_seconds", {}),
        "error_in_bounds": errors,
    }


def load_saving_runs(
    store: Store, scenario_hash: str, code_version: str, seed: int
) -> dict[Variant, Summary]:
    """Return the summaries that the `saving` command has stored for a scenario and seed."""
    rows = store.query(
        "SELECT p.summary FROM point AS p JOIN sweep AS s ON s.id = p.sweep"
        " WHERE (s.scenario_hash, s.code_version, p.seed, p.status) = (?, ?, ?, 'complete')"
        " AND p.number IS NOT NULL",
        scenario_hash,
        code_version,
        seed,
    )
    summaries = [parse_summary(text) for (text,) in rows]
    return {(summary["strategy"], _is_filtered(summary)): summary for summary in summaries}


def with_saving_runs(run: Run, store: Store) -> Run:
    """Return the run with the results of the `saving` command added to its summary.

    A live run is returned unchanged, because it cannot be compared with simulated ones.
    """
    if not run.summary or run.mode != "sim":
        return run
    others = load_saving_runs(store, run.scenario_hash, run.code_version, run.seed)
    return replace(run, summary={**run.summary, SAVING_RUNS: others})


def variants_of(run: Run) -> dict[Variant, Summary]:
    """Return the summaries of a run and its variants, keyed by (strategy, whether filtered).

    The variants are the runs that `with_saving_runs` has added.
    """
    if not run.summary:
        return {}
    return {
        **run.summary.get(SAVING_RUNS, {}),
        (run.strategy, _is_filtered(run.summary)): run.summary,
    }


def find_cut(run: Run) -> TrafficCut | None:
    """Return a run's traffic cut, from its unfiltered twin or else from the `saving` command."""
    if cut := read_cut(run.summary):
        return cut
    saving = find_saving(run.strategy, variants_of(run))
    return saving.cut if saving else None


def run_saving_findings(run: Run, store: Store) -> Findings | None:
    """Return a stored run's saving vs. JSON, if the `saving` command has measured it."""
    variants = variants_of(with_saving_runs(run, store))
    return saving_findings(run.strategy, variants) if len(variants) > 1 else None


def _is_filtered(summary: Summary) -> bool:
    return any(summary["filtered"].values())


def prototype_json_traffic(nodes: int, period: int) -> float:
    """Return the JSON baseline's traffic (B/s per node), with one round per `period` (ns)."""
    exchange_bytes = JSON_EXCHANGE_BYTES + JSON_RECORD_BYTES * nodes
    return min(PROTOTYPE_FANOUT, nodes - 1) * exchange_bytes * 1e9 / period


def prototype_binary_traffic(
    publications: Publications,
    metrics: Sequence[Metric],
    nodes: int,
    period: int,
    overhead: int = UDP_IPV4_HEADERS,
) -> float:
    """Return the traffic (B/s per node) that the baseline would have with binary encoding.

    An exchange has three messages: the versions, and half of the records in each direction. Each
    of their datagrams pays `overhead` bytes for headers and encryption, as those of the run do.
    """
    newest = publications.newest
    versions = varint_sizes(newest)
    levels = publications.levels[np.arange(len(newest)), newest]
    sizes = KEY_BYTES + versions + AGE_BYTES + mask_size(len(metrics))
    for index in range(len(metrics)):
        sizes = sizes + level_sizes(levels[:, index])
    messages = nodes * np.array([versions.mean(), sizes.mean() / 2, sizes.mean() / 2])
    headers = overhead + DIGEST_HEADER_BYTES + COUNT_BYTES
    datagrams = np.ceil(messages / (MAX_PAYLOAD_BYTES + UDP_IPV4_HEADERS - headers))
    exchange_bytes = (messages + datagrams * headers).sum()
    return float(min(PROTOTYPE_FANOUT, nodes - 1) * exchange_bytes * 1e9 / period)
