"""Judging a live run's membership events again when its faults change."""

from priomon_core.config import SECOND
from priomon_lab.orchestrator.detection import RevisableDispatcher
from priomon_sim.faults.actions import StopNode
from tests.sim.runner.building.test_events import GENERATIONS, OLD, B, C, died, dispatch


def test_revision_reports_only_the_false_positives_that_are_new():
    dispatcher = RevisableDispatcher([(2 * SECOND, StopNode(0))], GENERATIONS, 5 * SECOND)
    dispatch(dispatcher, 10, (1, B, died(C)), (4, B, died(OLD)))
    assert [each.at for each in dispatcher.verdicts.false_positives] == [SECOND]
    dispatcher.revise([])  # node 0 has not crashed after all
    assert [each.at for each in dispatcher.verdicts.false_positives] == [4 * SECOND]
