"""Push-sum against a formula, in both of its forms."""

import numpy as np
import pytest

import priomon_sim as sim
from priomon_sim.protocols import PushSum, PushSumNode
from tests.support.library_runs import run, series

pytestmark = pytest.mark.parametrize("protocol", [PushSum, PushSumNode])


def totals_and_weights(state):
    if isinstance(state, PushSum):
        return state.total, state.weight
    return np.array([(node.total, node.weight) for node in state.values()]).T


def test_mass_is_conserved_and_the_squared_deviation_halves_in_each_round(protocol):
    # A deviation d is split into two halves, whose squares add up to d²/2. Deviations add up to 0,
    # so the products of those that meet at random cancel.
    values = np.arange(2050) % 100
    result = run(protocol, nodes=len(values), duration=8.5, together=True)
    totals, weights = totals_and_weights(result.state)
    assert (totals.sum(), weights.sum()) == pytest.approx((values.sum(), len(values)))
    remaining = np.var(totals - values.mean() * weights) / values.var()
    assert remaining ** (1 / 8) == pytest.approx(0.5, abs=0.02)
    error = np.abs(totals / weights - values.mean()).mean()
    assert series(result, "estimate error")[-1] == pytest.approx(error)


def test_estimates_agree_again_after_restarts(protocol):
    crash = {"kind": "crash", "at": 5, "back_after": 3, "nodes": "30%"}
    result = run(protocol, nodes=100, duration=45, faults=[crash], measure={"every": 1})
    errors = series(result, "estimate error")
    assert errors[7] > 2 * errors[6]  # the nodes have lost their estimates
    assert np.ptp(np.divide(*totals_and_weights(result.state))) < 0.01


def test_node_that_is_cut_off_for_long_keeps_its_estimate(protocol):
    # Each round divides its weight by 6, which would reach 0 after 416 rounds.
    cut = {"kind": "partition", "at": 0, "nodes": "node5"}
    gossip = {"strategy": protocol, "fanout": 5}
    settings = {"faults": [cut], "measure": {"every": 100}, "together": True}
    result = sim.run(nodes=6, duration=450, gossip=gossip, keep_state=True, quiet=True, **settings)
    assert np.divide(*totals_and_weights(result.state))[5] == pytest.approx(5)
