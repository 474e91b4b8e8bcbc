"""The plots of a report and of a comparison: which there are, what each shows, and the picture of
the topology.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from pathlib import Path
from typing import Any

import numpy as np

from priomon_results.measure.saving import (
    BASELINE_DESCRIPTION,
    find_saving,
    variants_of,
    with_saving_runs,
)
from priomon_results.plots.by_node import plot_lag_by_node, plot_traffic_by_node
from priomon_results.plots.chart import MUTED, PALETTE, Axis, Chart, Panel, Shape
from priomon_results.plots.custom import has_custom_measures, plot_custom_measures
from priomon_results.plots.delivery import (
    has_deliveries,
    has_several_priorities,
    plot_delivery,
    plot_priorities,
)
from priomon_results.plots.distribution import (
    has_alarms,
    plot_alarms,
    plot_dissemination,
    plot_distribution,
    plot_errors,
    plot_errors_in_bounds,
    plot_queries,
)
from priomon_results.plots.faults import plot_alive, plot_detection
from priomon_results.plots.groups import Groups, group_by_scenario, has_cold_start, make_chart
from priomon_results.plots.render import save_chart
from priomon_results.plots.saving import plot_saving
from priomon_results.plots.traffic import (
    plot_convergence,
    plot_published_filtered,
    plot_published_over_time,
    plot_traffic,
    plot_traffic_by_strategy,
)
from priomon_results.schema import RunRows
from priomon_results.store import Store

MAX_EDGES = 20_000  # of more than this some are left out, which nobody could tell apart
MAX_COMPLETE_GRAPH_NODES = 20  # nodes of a complete graph that has a picture
# From early to late.
ARRIVAL_COLOURS = ("#FDE725", "#7AD151", "#22A884", "#2A788E", "#414487", "#440154")


@dataclass(frozen=True, slots=True)
class Plot:
    """A plot of a report: `name` is its file name, `text` tells a reader how to read it. It is
    drawn of the last run or of all, if the runs are `worth` it.
    """

    name: str
    text: str
    draw: Callable[[Sequence[RunRows]], Chart]
    applies_to: Callable[[Sequence[RunRows]], bool] = lambda runs: True


def plot_topology(run: RunRows) -> Chart:
    """The nodes where they are, coloured by when one chosen update reached them."""
    title = "When one update reached each node"
    nodes, edges = run.rows("node"), run.rows("edge")
    if not len(nodes["node"]):
        return make_chart(title, {"": [run]}, reason="No positions of the nodes were stored.")
    order = np.argsort(nodes["node"])
    places = np.column_stack([nodes["x"], nodes["y"]])[order]
    rim = 0.05 * np.ptp(places, axis=0).max() + 1e-9
    x, y = (
        Axis(low=low, high=high, names={})
        for low, high in zip(places.min(axis=0) - rim, places.max(axis=0) + rim, strict=True)
    )
    panel = Panel(x, y, is_map=True)
    ends = np.searchsorted(nodes["node"][order], np.column_stack([edges["a"], edges["b"]]))[
        :: 1 + len(edges["a"]) // MAX_EDGES
    ]
    faint = float(np.clip(300 / (len(ends) + 1), 0.05, 0.5))
    panel.shapes.append(Shape(places[ends, 0], places[ends, 1], MUTED, width=0.6, opacity=faint))
    reached = nodes["reached_t"][order]
    last, size = (
        float(np.nanmax(reached, initial=0.0)),
        float(np.clip(150 / np.sqrt(len(places)), 3, 11)),
    )
    step = np.floor(reached / (last or 1.0) * len(ARRIVAL_COLOURS) * 0.9999)
    for index, colour in enumerate(ARRIVAL_COLOURS):
        panel.dots(
            places[step == index, 0],
            places[step == index, 1],
            colour,
            f"within {last * (index + 1) / len(ARRIVAL_COLOURS):.3g} s",
            size,
        )
    if (missed := np.isnan(reached)).any():
        panel.dots(
            places[missed, 0],
            places[missed, 1],
            PALETTE[1],
            f"never reached ({missed.sum():,})",
            size,
        )
    return make_chart(
        title,
        {"": [run]},
        [panel],
        f"{len(edges['a']):,} edges" if len(edges["a"]) else "complete graph",
        height=540,
    )


def _has_shape(run: RunRows) -> bool:
    """Whether one can see who is linked to whom: a complete graph of many nodes is a grey disc."""
    nodes, edges = run.run.nodes, len(run.rows("edge")["a"])
    return edges > 0 and (nodes <= MAX_COMPLETE_GRAPH_NODES or edges < nodes * (nodes - 1) // 2)


def _same_scenario(one: RunRows, other: RunRows) -> bool:
    return (one.run.mode, one.run.scenario_hash) == (other.run.mode, other.run.scenario_hash)


PLOTS = (
    Plot(
        "convergence",
        "Coverage is the share of node pairs in which one node knows a value of the other. "
        "The cluster has converged when coverage reaches"
        " 100%, which the dot marks. Before the first measurement, "
        "the curve is estimated from a sample of the updates.",
        lambda runs: plot_convergence(group_by_scenario(runs)),
        has_cold_start,
    ),
    Plot(
        "delivery",
        "An update counts as delivered when a node has it or a newer one. "
        "The delivery rate is where the curve crosses the deadline"
        " (the setting measure.deadline).",
        lambda runs: plot_delivery(group_by_scenario(runs)),
        has_deliveries,
    ),
    Plot(
        "saving",
        f"The baseline is the original prototype, {BASELINE_DESCRIPTION}. "
        "Each bar adds one change to the bar above. The priority filter skips samples"
        " that are within the error bound of the last published value; "
        "that bound holds at another node once the update has arrived.",
        lambda runs: plot_saving(runs[-1]),
        lambda runs: find_saving(runs[-1].run.strategy, variants_of(runs[-1].run)) is not None,
    ),
    Plot(
        "priorities",
        "The further left a curve is, the sooner those updates arrive. "
        "An update has the priority of its most urgent changed metric."
        " The curves move apart when bandwidth is short.",
        lambda runs: plot_priorities([run for run in runs if _same_scenario(run, runs[-1])]),
        lambda runs: has_several_priorities(runs[-1]),
    ),
    Plot(
        "spread",
        "Dissemination time: how long an update takes to reach a share of the nodes.",
        lambda runs: plot_dissemination(group_by_scenario(runs)),
    ),
    Plot(
        "alarms",
        "Where a curve crosses the dashed line is the share of the alarms that were known in time.",
        lambda runs: plot_alarms(group_by_scenario(runs)),
        has_alarms,
    ),
    Plot(
        "traffic",
        "Bytes that a node sends, with UDP and IPv4 headers.",
        lambda runs: plot_traffic(group_by_scenario(runs)),
    ),
    Plot(
        "traffic_by_node",
        (
            "A flat line is a load that all nodes share. Where it rises at its end, "
            "a few nodes need better lines than the mean says."
        ),
        lambda runs: plot_traffic_by_node(group_by_scenario(runs)),
    ),
    Plot(
        "traffic_by_strategy",
        (
            "What a node sends on average over the run. Compare it together with the lag and the "
            "error that it buys."
        ),
        lambda runs: plot_traffic_by_strategy(group_by_scenario(runs)),
        lambda runs: len(group_by_scenario(runs)) > 1,
    ),
    Plot(
        "alive",
        "Where the line leaves the dashed one, nodes are wrong about each other: "
        "above it they have not noticed a stop yet, below it they"
        " hold live ones dead. The shade is the range over all live nodes; "
        "one that has just started knows itself only.",
        lambda runs: plot_alive(runs[-1]),
        lambda runs: any(len(runs[-1].rows(table)["t"]) for table in ("belief", "fault")),
    ),
    Plot(
        "lag_by_node",
        "A line per node. It is dark while what the node holds of the others is old, "
        "and white while the node does not run. Those that were"
        " left behind most are named.",
        lambda runs: plot_lag_by_node(runs[-1]),
        lambda runs: bool(len(runs[-1].rows("fault")["t"])),
    ),
    Plot(
        "detection",
        "For every crash: when it was first suspected, and when one, half, "
        "99 % and all of the nodes that knew the node held it dead. Where"
        " the last two are the same, there is one curve for both.",
        lambda runs: plot_detection(runs[-1]),
        lambda runs: bool(
            len(runs[-1].rows("belief")["t"]) and (runs[-1].rows("fault")["kind"] == "crash").any()
        ),
    ),
    Plot(
        "queries",
        (
            "Reads that took at most so long, cost at most so many messages, "
            "and returned what was at most so old."
        ),
        lambda runs: plot_queries(group_by_scenario(runs)),
        lambda runs: any(len(run.rows("query")["t"]) for run in runs),
    ),
    Plot(
        "published_filtered",
        "What the filter let through, and what it held back because observers know it well enough.",
        lambda runs: plot_published_filtered(runs[-1]),
    ),
    Plot(
        "published_over_time",
        "The dark part of each interval was published, the light part was filtered.",
        lambda runs: plot_published_over_time(runs[-1]),
    ),
    Plot(
        "lag",
        (
            "Lag is 0 while an observer holds the newest published version, "
            "else the time since the oldest one that it lacks."
        ),
        lambda runs: plot_distribution(group_by_scenario(runs), "lag"),
    ),
    Plot(
        "age",
        (
            "Time since the sample was taken that an observer's value comes from. "
            "It grows also while nothing changes."
        ),
        lambda runs: plot_distribution(group_by_scenario(runs), "age"),
    ),
    Plot(
        "error_in_bounds",
        "Full lines: all pairs. Dotted: those in which the observer had missed no update, "
        "so that what remains is the filter's doing;"
        " under the bounded filter no such pair lies beyond the bound.",
        lambda runs: plot_errors_in_bounds(runs[-1]),
    ),
    Plot(
        "error", "The same errors in the units of the metrics.", lambda runs: plot_errors(runs[-1])
    ),
    Plot(
        "custom",
        (
            "The measures that your protocol or process recorded. "
            "A counter shows its running total; a value shows its mean between probes."
        ),
        lambda runs: plot_custom_measures(group_by_scenario(runs)),
        has_custom_measures,
    ),
    Plot(
        "topology",
        "Dark nodes were reached late. Edges are the pairs that may gossip, "
        "or the network's links. A large random graph is a disc around"
        " the node that published the update: the further out, the more hops.",
        lambda runs: plot_topology(runs[-1]),
        lambda runs: has_cold_start(runs[-1:]) and _has_shape(runs[-1]),
    ),
)


def draw_all(store: Store, runs: Sequence[int], folder: Path, **how: Any) -> list[Path]:
    """Draw the plots of the runs with these ids into `folder` and return the files. `how` is as
    `save_chart` has it.

    Plots of a single run show the last one; plots that the runs are not worth are left out.
    """
    loaded = [
        replace(rows, run=with_saving_runs(rows.run, store)) for rows in map(store.load, runs)
    ]
    folder.mkdir(parents=True, exist_ok=True)
    return [
        path
        for plot in PLOTS
        if plot.applies_to(loaded)
        for path in save_chart(plot.draw(loaded), folder / plot.name, **how)
    ]


OVERLAYS: dict[str, Callable[[Groups], Chart]] = {
    "alarms": plot_alarms,
    "coverage": plot_convergence,
    "delivery": plot_delivery,
    "dissemination": plot_dissemination,
    "lag": lambda groups: plot_distribution(groups, "lag"),
    "age": lambda groups: plot_distribution(groups, "age"),
    "traffic": plot_traffic,
}


def draw_comparison(groups: Groups, folder: Path) -> list[Path]:
    """Draw the overlays of two groups as SVG and PNG into `folder`; returns the files.

    Coverage is left out if all knew each other from the start, and alarms if there were none.
    """
    folder.mkdir(parents=True, exist_ok=True)
    runs = [*chain(*groups.values())]
    missing = {
        "coverage": not has_cold_start(runs),
        "alarms": not has_alarms(runs),
        "delivery": not has_deliveries(runs),
    }
    return [
        path
        for name, draw in OVERLAYS.items()
        if not missing.get(name)
        for path in save_chart(draw(groups), folder / name)
    ]
