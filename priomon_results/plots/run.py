"""Defines which plots appear in run reports and comparisons, and plots the topology."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from pathlib import Path
from typing import Any

import numpy as np

from priomon_core.errors import SettingError
from priomon_results.formatting import format_seconds
from priomon_results.measure.catalog import spreads_metrics
from priomon_results.measure.saving import find_cut, with_saving_runs
from priomon_results.measure.traffic_cut import read_cut
from priomon_results.plots.by_node import plot_lag_by_node, plot_traffic_by_node
from priomon_results.plots.chart import MUTED, PALETTE, Axis, Chart, Panel, Shape
from priomon_results.plots.custom import has_custom_measures, plot_custom_measures, save_run_plots
from priomon_results.plots.delivery import (
    REACTION,
    has_deliveries,
    has_several_priorities,
    plot_compared_priorities,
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
from priomon_results.plots.node_groups import has_node_groups, split_by_group
from priomon_results.plots.purposes import has_purposes, plot_purposes, plot_purposes_over_time
from priomon_results.plots.render import remove_plots, save_chart
from priomon_results.plots.saving import plot_saving
from priomon_results.plots.timeline import has_faults, plot_timeline
from priomon_results.plots.traffic import (
    plot_convergence,
    plot_published_filtered,
    plot_published_over_time,
    plot_traffic,
    plot_traffic_by_strategy,
)
from priomon_results.plots.tree import has_tree, plot_tree, plot_tree_over_time
from priomon_results.plots.values import plot_values
from priomon_results.schema import RunRows
from priomon_results.store import Store
from priomon_results.values.series import has_values

MAX_EDGES = 20_000  # larger graphs are drawn with a sample of their edges
MAX_COMPLETE_GRAPH_NODES = 20  # a larger complete graph would be a grey disc
# The colours of the arrival times, from early to late.
ARRIVAL_COLOURS = ("#FDE725", "#7AD151", "#22A884", "#2A788E", "#414487", "#440154")


@dataclass(frozen=True, slots=True)
class Plot:
    """One plot of a report. `name` is its file name, and `text` explains how to read it."""

    name: str
    text: str
    draw: Callable[[Sequence[RunRows]], Chart]
    applies_to: Callable[[Sequence[RunRows]], bool] = lambda runs: True


def plot_topology(run: RunRows) -> Chart:
    """Plot the topology graph, colouring each node by when it received one tracked update.

    If the run has groups, a second panel colours the nodes by group.
    """
    title = "Topology, with the arrival times of one update"
    nodes = run.rows("node")
    edges = run.rows("edge")
    if not len(nodes["node"]):
        return make_chart(title, {"": [run]}, reason="No positions of the nodes were stored.")
    order = np.argsort(nodes["node"])
    x = nodes["x"][order]
    y = nodes["y"][order]
    margin = 0.05 * max(np.ptp(x), np.ptp(y)) + 1e-9
    panel = Panel(
        Axis(low=x.min() - margin, high=x.max() + margin, names={}),
        Axis(low=y.min() - margin, high=y.max() + margin, names={}),
        is_map=True,
    )

    edge_count = len(edges["a"])
    endpoints = np.searchsorted(nodes["node"][order], np.column_stack([edges["a"], edges["b"]]))
    endpoints = endpoints[:: 1 + edge_count // MAX_EDGES]
    opacity = float(np.clip(300 / (len(endpoints) + 1), 0.05, 0.5))
    panel.shapes.append(Shape(x[endpoints], y[endpoints], MUTED, width=0.6, opacity=opacity))

    reached = nodes["reached_t"][order]
    latest = float(np.nanmax(reached, initial=0.0))
    size = float(np.clip(150 / np.sqrt(len(x)), 3, 11))
    by_group = replace(panel, shapes=[*panel.shapes], title="Groups")
    for name, colour, is_member in split_by_group(run.run, nodes["name"][order]):
        by_group.markers(x[is_member], y[is_member], colour, name, size)
    # The factor 0.9999 puts the latest arrival into the last colour, not one beyond it.
    colours = np.floor(reached / (latest or 1.0) * len(ARRIVAL_COLOURS) * 0.9999)
    for index, colour in enumerate(ARRIVAL_COLOURS):
        label = f"within {format_seconds(latest * (index + 1) / len(ARRIVAL_COLOURS))}"
        panel.dots(x[colours == index], y[colours == index], colour, label, size)
    missed = np.isnan(reached)
    if missed.any():
        panel.dots(x[missed], y[missed], PALETTE[1], f"never reached ({missed.sum():,})", size)
    note = f"{edge_count:,} edges" if edge_count else "complete graph"
    if not has_node_groups(run):
        return make_chart(title, {"": [run]}, [panel], note, height=540)
    if any(group["reaches"] != "all" for group in run.run.parameters["groups"].values()):
        note += ", including those that a firewall blocks"
    if not has_cold_start([run]):
        return make_chart("Topology", {"": [run]}, [by_group], note, height=540)
    panel.title = "Arrival times"
    return make_chart(title, {"": [run]}, [panel, by_group], note, columns=2, height=440)


def _has_visible_structure(run: RunRows) -> bool:
    """Return whether the topology is worth plotting: it has edges and is not a large clique."""
    nodes, edges = run.run.nodes, len(run.rows("edge")["a"])
    return edges > 0 and (nodes <= MAX_COMPLETE_GRAPH_NODES or edges < nodes * (nodes - 1) // 2)


PLOTS = (
    Plot(
        "timeline",
        (
            "Where more nodes are considered alive than are running, a stop is not yet known. "
            "Where fewer are, running nodes count as dead, or a restarted node is still learning. "
            "The lag of such a node counts from the others' first updates."
        ),
        lambda runs: plot_timeline(group_by_scenario(runs)),
        has_faults,
    ),
    Plot(
        "values",
        (
            "The filter skips a sample that stays within the error bound of the last published "
            "value, and may delay a low-priority one. The blue line follows a published sample "
            "when it arrives. For another node or time, use the subcommand plot with --node, "
            "--metric, --from and --to."
        ),
        lambda runs: plot_values(group_by_scenario(runs)),
    ),
    Plot(
        "reaction",
        (
            "The further left a curve is, the sooner other nodes know of a change. "
            "This includes the waits for a sample and for the filter. A change that is over "
            "before it is published is missed, and never becomes known."
        ),
        lambda runs: plot_priorities(runs, REACTION),
        lambda runs: has_several_priorities(runs[-1], REACTION),
    ),
    Plot(
        "convergence",
        (
            "Coverage is the share of node pairs in which one node has a value from the other. "
            "The dot marks the convergence time, when coverage reaches 100%."
        ),
        lambda runs: plot_convergence(group_by_scenario(runs)),
        has_cold_start,
    ),
    Plot(
        "delivery",
        (
            "An update counts as delivered when a node has it or a newer one. "
            "The delivery rate is where the curve crosses the deadline (the setting "
            "measure.deadline)."
        ),
        lambda runs: plot_delivery(group_by_scenario(runs)),
        has_deliveries,
    ),
    Plot(
        "saving",
        (
            "The priority filter skips samples that are within the error bound of the last "
            "published value. Its cut is measured by repeating the run without it."
        ),
        lambda runs: plot_saving(runs[-1]),
        lambda runs: bool(find_cut(runs[-1].run)),
    ),
    Plot(
        "traffic_by_purpose",
        (
            "A share is not a saving: without its copies, for example, a node would need more "
            "resends."
        ),
        lambda runs: plot_purposes(group_by_scenario(runs)),
        has_purposes,
    ),
    Plot(
        "purpose_over_time",
        "Each bar is the mean over the running nodes. Unlike the table, it shows the warm-up too.",
        lambda runs: plot_purposes_over_time(runs[-1]),
        lambda runs: has_purposes(runs[-1:]),
    ),
    Plot(
        "priorities",
        (
            "Unlike the reaction time, the latency starts when an update is published. "
            "An update has the priority of its most urgent changed metric. "
            "The curves move apart when bandwidth is scarce."
        ),
        plot_priorities,
        lambda runs: has_several_priorities(runs[-1]),
    ),
    Plot(
        "spread",
        "Each curve shows the share of updates that had reached that many nodes by a given time.",
        lambda runs: plot_dissemination(group_by_scenario(runs)),
    ),
    Plot(
        "alarms",
        "The share of alarms that arrived in time is where a curve crosses the dashed line.",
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
            "A flat line means that the load is shared evenly. If it rises at the end, "
            "a few nodes need more bandwidth than the mean suggests."
        ),
        lambda runs: plot_traffic_by_node(group_by_scenario(runs)),
    ),
    Plot(
        "traffic_by_strategy",
        (
            "The mean traffic per node. Less traffic can cost freshness and accuracy, "
            "so compare the lag and the error too."
        ),
        lambda runs: plot_traffic_by_strategy(group_by_scenario(runs)),
        lambda runs: len(group_by_scenario(runs)) > 1,
    ),
    Plot(
        "alive",
        (
            "The dashed line is the true number of running nodes. Above it, "
            "nodes have not yet detected a stop. Below it, they consider running nodes dead. "
            "The band is the range over all running nodes; a node that has just started knows "
            "only itself."
        ),
        lambda runs: plot_alive(runs[-1]),
        lambda runs: any(len(runs[-1].rows(table)["t"]) for table in ("belief", "fault")),
    ),
    Plot(
        "lag_by_node",
        (
            "Each row is a node. A row is dark while the node's view is out of date, "
            "and white while the node is not running. The nodes that fell furthest behind are "
            "labelled."
        ),
        lambda runs: plot_lag_by_node(runs[-1]),
        lambda runs: has_faults(runs[-1:]) or has_node_groups(runs[-1]),
    ),
    Plot(
        "detection",
        (
            "The time from a crash until it was first suspected, and until one, half, "
            "99% and all of the nodes that knew the node had declared it dead. "
            "If the last two are equal, one curve shows both."
        ),
        lambda runs: plot_detection(runs[-1]),
        lambda runs: bool(
            len(runs[-1].rows("belief")["t"]) and (runs[-1].rows("fault")["kind"] == "crash").any()
        ),
    ),
    Plot(
        "queries",
        (
            "Each curve shows the share of reads whose latency, "
            "message count or answer age was at most the given value."
        ),
        lambda runs: plot_queries(group_by_scenario(runs)),
        lambda runs: any(len(run.rows("query")["t"]) for run in runs),
    ),
    Plot(
        "published_filtered",
        "The filter publishes a sample only if the other nodes' copy is no longer accurate enough.",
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
            "Lag is the time since the oldest update that a node is missing. "
            "It is 0 while the node is up to date."
        ),
        lambda runs: plot_distribution(group_by_scenario(runs), "lag"),
    ),
    Plot(
        "age",
        (
            "Age is the time since a node's copy of a value was sampled. Unlike lag, "
            "it grows even while the value does not change."
        ),
        lambda runs: plot_distribution(group_by_scenario(runs), "age"),
    ),
    Plot(
        "error_in_bounds",
        (
            "The solid lines show the whole error. The dotted line compares nodes that had "
            "every update with the samples, so it shows the error caused by the filter alone. "
            "By default, that error stays below one bound, or five for a low-priority metric."
        ),
        lambda runs: plot_errors_in_bounds(runs[-1]),
    ),
    Plot(
        "error", "The same errors in the units of the metrics.", lambda runs: plot_errors(runs[-1])
    ),
    Plot(
        "custom",
        (
            "The measures that your protocol or process recorded. "
            "A counter shows its running total, and a value its mean between probes. "
            "A distribution is a histogram of integers, or else cumulative."
        ),
        lambda runs: plot_custom_measures(group_by_scenario(runs)),
        has_custom_measures,
    ),
    Plot(
        "tree",
        (
            "Updates travel along these links. Leaves with the same parent share a row, and in a "
            "large cluster they are only counted. The view node_parents has every node."
        ),
        lambda runs: plot_tree(runs[-1]),
        lambda runs: has_tree(runs[-1]),
    ),
    Plot(
        "tree_over_time",
        (
            "A healthy cluster has one root. A node that is looking for a parent counts as "
            "another, so there are more at the start and after a fault."
        ),
        lambda runs: plot_tree_over_time(runs[-1]),
        lambda runs: has_tree(runs[-1]),
    ),
    Plot(
        "topology",
        (
            "Dark nodes were reached late. Edges are the pairs that may gossip, "
            "or the network's links. A large random graph is drawn as a disc around the "
            "publishing node, with more hops further out."
        ),
        lambda runs: plot_topology(runs[-1]),
        lambda runs: (
            (has_cold_start(runs[-1:]) or has_node_groups(runs[-1]))
            and _has_visible_structure(runs[-1])
        ),
    ),
)


# The plots that also apply to a protocol that spreads no metrics.
PLOTS_WITHOUT_METRICS = (
    "timeline",
    "traffic",
    "traffic_by_strategy",
    "alive",
    "custom",
    "traffic_by_purpose",
    "purpose_over_time",
)


def available_plots(runs: Sequence[RunRows]) -> list[Plot]:
    """Return the plots that make sense for the protocols of all of these runs."""
    if all(spreads_metrics(run.run.summary) for run in runs):
        return [*PLOTS]
    names = {*PLOTS_WITHOUT_METRICS}
    if all(len(run.rows("node")["node"]) for run in runs):
        names.add("traffic_by_node")
    return [plot for plot in PLOTS if plot.name in names]


def draw_all(store: Store, runs: Sequence[int], folder: Path, **options: Any) -> list[Path]:
    """Save the plots that apply to the runs with these ids in `folder`, and return the files.

    Plots that can show only one run use the last run. `options` are passed to `save_chart`.
    """
    loaded = [
        replace(rows, run=with_saving_runs(rows.run, store)) for rows in map(store.load, runs)
    ]
    folder.mkdir(parents=True, exist_ok=True)
    files = []
    for plot in available_plots(loaded):
        if plot.applies_to(loaded):
            files += save_chart(plot.draw(loaded), folder / plot.name, **options)
    return files + save_run_plots(group_by_scenario(loaded), folder, **options)


def remove_earlier_plots(store: Store, folder: Path) -> None:
    """Delete the plots that any of a store's runs may have left in `folder`."""
    own = store.query("SELECT DISTINCT key FROM run, json_each(parameters, '$.plots')")
    remove_plots(folder, {*(plot.name for plot in PLOTS), *chain(*own)}, "values-")


def draw_saving(store: Store, run: int, folder: Path, **options: Any) -> list[Path]:
    """Save the plot `saving` again, if a run has gained a traffic cut since `draw_all`."""
    rows = store.load(run)
    if read_cut(rows.run.summary) is None:
        return []
    folder.mkdir(parents=True, exist_ok=True)
    chart = plot_saving(replace(rows, run=with_saving_runs(rows.run, store)))
    return save_chart(chart, folder / "saving", **options)


def draw_values(
    store: Store, runs: Sequence[int], folder: Path, choice: Mapping[str, Any], **options: Any
) -> list[Path]:
    """Save the plot of values with the arguments in `choice`, which become part of its file name.

    Raises `SettingError` if there are no such values.
    """
    chart = plot_values(group_by_scenario([*map(store.load, runs)]), **choice)
    if not chart.panels:
        raise SettingError(chart.reason)
    forms = {"start": "from-{:g}s", "end": "to-{:g}s"}
    words = [forms.get(key, "{}").format(value) for key, value in choice.items()]
    name = re.sub(r"[^\w-]", "_", "-".join(["values", *words]))
    return save_chart(chart, folder / name, **options)


OVERLAYS: dict[str, Callable[[Groups], Chart]] = {
    "alarms": plot_alarms,
    "coverage": plot_convergence,
    "custom": plot_custom_measures,
    "delivery": plot_delivery,
    "dissemination": plot_dissemination,
    "lag": lambda groups: plot_distribution(groups, "lag"),
    "age": lambda groups: plot_distribution(groups, "age"),
    "priorities": plot_compared_priorities,
    "reaction": lambda groups: plot_compared_priorities(groups, REACTION),
    "timeline": plot_timeline,
    "traffic": plot_traffic,
    "traffic_by_purpose": plot_purposes,
    "values": plot_values,
}
OVERLAY_PLOTS = {"coverage": "convergence", "dissemination": "spread"}
"""Maps an overlay to the plot of a report that shows the same, where their names differ."""


def draw_comparison(groups: Groups, folder: Path) -> list[Path]:
    """Save the plots that overlay two groups in `folder`, as SVG and PNG, and return the files."""
    folder.mkdir(parents=True, exist_ok=True)
    remove_plots(folder, OVERLAYS)
    runs = list(chain(*groups.values()))
    in_report = {plot.name: plot for plot in available_plots(runs)}
    applies = {  # where that differs from the plot of a report
        "values": any(map(has_values, runs)),
        "priorities": all(any(map(has_several_priorities, group)) for group in groups.values()),
        "reaction": all(
            any(has_several_priorities(run, REACTION) for run in group) for group in groups.values()
        ),
    }
    files = []
    for name, draw in OVERLAYS.items():
        plot = in_report.get(OVERLAY_PLOTS.get(name, name))
        if plot and applies.get(name, plot.applies_to(runs)):
            files += save_chart(draw(groups), folder / name)
    return files + save_run_plots(groups, folder)
