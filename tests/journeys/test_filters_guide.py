"""The guide "Study your own filter": from a class to a curve, and to real agents."""

from pathlib import Path

import pytest

import priomon_sim as sim
from priomon_core import ROOT
from tests.journeys.reader import ANY_VERDICT, assert_compared, following, run
from tests.support.doc_examples import write_example_files
from tests.support.namespaces import on_one_switch
from tests.support.waiting import until

pytestmark = pytest.mark.journeys

PAGE = "docs/guides/filters.md"


def read_own_points(measure):
    return sim.reopen("results/study/study-sweep.db").runs[measure][-3:]


def test_sweep_edit_and_deploy_a_filter(empty_folder):
    write_example_files(ROOT / PAGE, empty_folder)
    with following(PAGE) as commands:
        sweep = commands.take("sweep") + " --set sweep.seeds=1 --on serial"
        run(sweep)
        sent, error = read_own_points("bytes per node"), read_own_points("cpu: mean error")
        assert sent[0] > sent[1] > sent[2] and error[0] < error[1] < error[2]
        assert "Patient" in Path("results/study/plots/sweep-curve.svg").read_text("utf-8")

        # The edited filter also leaves a file that shows which limit it was given.
        module = Path("patient.py")
        edit = "open(f'limit-{self.limit:g}', 'w').close()\n        return False"
        module.write_text(module.read_text().replace("return True", edit))
        run(sweep)
        assert min(read_own_points("cpu: mean error")) > error[1]

        cluster = commands.take("cluster") + " --set nodes=3 --set duration=4s"
        cluster += " --set measure.after=0s --set filter_parameters.limit=3"
        assert_compared(run(cluster, ANY_VERDICT), "study")

        module.write_text(module.read_text().replace("limit-", f"{empty_folder}/agent-"))
        with on_one_switch(empty_folder, ["web-1"]) as (machine,):
            machine.start("env " + commands.take("priomon up"))
            until(Path("agent-4").exists)
