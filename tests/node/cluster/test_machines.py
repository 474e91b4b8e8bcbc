"""The records of the machines that are down."""

import pytest

from priomon_core.cluster.members import Member
from priomon_core.config import SECOND
from priomon_core.state.identity import Address
from priomon_core.state.messages import State
from priomon_node.cluster.machines import Machine, collect_machines, last_sample_time
from tests.support.fake_agent import FakeAgent

NOON = 1_800_000_000


@pytest.mark.parametrize(
    ("state", "second"), [(State.ALIVE, 99), (State.SUSPECT, 10), (State.DEAD, 10)]
)
def test_only_a_machine_that_is_alive_has_sampled_since_its_last_update(state, second):
    machine = Machine("db", 1, Address("10.0.0.9", 7946), sampled_at_ns=10 * SECOND, state=state)
    assert last_sample_time(FakeAgent(), machine, 100 * SECOND) == second * SECOND


@pytest.mark.parametrize(("step", "downtime"), [(1, 60), (3600, 3660)])
def test_downtime_of_an_absent_machine_follows_a_step_of_the_clock_but_not_jitter(step, downtime):
    agent = FakeAgent()
    agent.registry.members["db"] = Member("db", 1, "10.0.0.9:7946", (), joined=0, heard=NOON - 60)
    machines = {}
    for clock in (NOON, NOON + step):
        agent.registry.update(agent.now, clock)
        machines = collect_machines(agent, machines)
    assert agent.now - machines["db"].state_since_ns == downtime * SECOND
