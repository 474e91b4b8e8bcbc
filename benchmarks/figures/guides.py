"""The parts that draw the plots of the guides, from the examples on their pages."""

from __future__ import annotations

import re
from pathlib import Path

from benchmarks.figures.commands import VERDICTS, run_python, simulate, sweep
from benchmarks.figures.pages import ROOT, publish_picture

EXAMPLE_FILE = re.compile(r"^```\w+ run\n# (\S+\.(?:yaml|py))\n(.*?)^```$", re.M | re.S)


def write_examples(page: str, folder: Path) -> None:
    """Write the examples of a page that name a file in their first line."""
    for name, text in EXAMPLE_FILE.findall((ROOT / "docs" / page).read_text("utf-8")):
        (folder / name).write_text(text, "utf-8")


def examples(folder: Path) -> None:
    """Draw the plots of the simulator's introductory pages."""
    write_examples("getting-started/simulator.md", folder)
    write_examples("guides/writing-protocols.md", folder)
    for scenario, plot in (
        ("scenarios/quick", "spread"),
        ("site", "alarms"),
        ("bad-day", "timeline"),
    ):
        simulate(f"{scenario}.yaml", folder)
        name = Path(scenario).name
        publish_picture(folder / f"results/{name}/plots/{plot}.svg", f"{name}-{plot}")
    for period in ("1s", "2s"):
        simulate(f"scenarios/quick.yaml --seeds 1..6 --set gossip.period={period} -o both", folder)
    run_python("-m priomon_sim compare both/quick.db", folder, VERDICTS)
    publish_picture(folder / "both/compare/lag.svg", "both-lag")
    run_python("compare.py", folder)
    publish_picture(folder / "lag.svg", "mine-lag")


def values(folder: Path) -> None:
    """Draw the values of one node of the demo."""
    simulate("scenarios/demo.yaml", folder)
    publish_picture(folder / "results/demo/plots/values.svg", "demo-values")


def explain_loss(folder: Path) -> str:
    """Return what `compare` says about the traffic under loss, and draw its parts."""
    write_examples("guides/explain.md", folder)
    for loss in ("0%", "20%"):
        simulate(f"lossy.yaml --set network.loss={loss}", folder)
    compared = run_python("-m priomon_sim compare results/lossy/lossy.db", folder, VERDICTS)
    [sentence] = re.findall(r"^.*raffic changed by .*", compared, re.M)
    simulate("sweep lossy.yaml --on serial", folder)
    publish_picture(folder / "results/lossy/plots/sweep-traffic_by_purpose.svg", "loss-by-purpose")
    link = "![Traffic by purpose at five rates of packet loss](../pictures/loss-by-purpose.svg)"
    return f"> {sentence}\n\n{link}"


def sweeps(folder: Path) -> None:
    """Draw the example sweep."""
    results = sweep("fanout-loss", folder, "--set sweep.seeds=3")
    publish_picture(results / "plots/sweep-fanout.png", "sweep-fanout-loss")


def tuning(folder: Path) -> None:
    """Draw the trials of the search that the guide to tuning runs on its own scenario."""
    write_examples("guides/tuning.md", folder)
    page = (ROOT / "docs/guides/tuning.md").read_text("utf-8")
    command = re.findall(r"^\$ python -m priomon_sim (tune site\.yaml .*)", page, re.M)[0]
    simulate(f"{command} --on serial --quiet", folder)
    publish_picture(folder / "results/site/plots/frontier.png", "tuning")


def notebooks(_: Path) -> None:
    """Run the notebooks, and store their output."""
    for notebook in sorted(ROOT.glob("examples/*.ipynb")):
        run_python(f"../tools/run_notebook.py {notebook.name}", notebook.parent)


def protocols(folder: Path) -> None:
    """Draw the best-known result of each protocol in the library."""
    for name in ("rumours", "push-sum", "cyclon", "hyparview", "plumtree", "gossipsub"):
        publish_picture(sweep(name, folder) / f"plots/sweep-{name}.svg", f"protocol-{name}")


def rumour_scaling(folder: Path) -> None:
    """Draw the time that a rumour needs, beside its theory."""
    run_python("-m examples.rumour_scaling", folder)
    publish_picture(folder / "results/rumour/scaling.png", "rumour-scaling")


def experiment(folder: Path) -> None:
    """Draw the complete experiment, simulated and on sockets."""
    write_examples("guides/writing-protocols.md", folder)
    simulate("sweep mixed.yaml --on serial --quiet", folder)
    publish_picture(folder / "results/mixed/plots/sweep-healing.svg", "experiment-sweep")
    command = "-m priomon_lab cluster mixed.yaml --set gossip.parameters.randomness=0.5"
    run_python(command, folder, VERDICTS)
    publish_picture(folder / "results/mixed/compare/healing.svg", "experiment-live")
