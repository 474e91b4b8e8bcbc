"""An agent's store of identities and values, compared with a dictionary."""

from hypothesis import given, settings
from hypothesis import strategies as st

from priomon_core.state.identity import Address, Identity
from priomon_core.state.replica import LatestValues

IDENTITIES = [Identity(f"n{i}", 1, Address(f"10.0.0.{i + 1}", 7946)) for i in range(4)]
STEPS = st.tuples(st.sampled_from(["insert", "introduce", "remove"]), st.sampled_from(IDENTITIES))


@settings(max_examples=40)
@given(st.lists(STEPS, min_size=10, max_size=30))
def test_indexes_values_and_change_counter_follow_the_identities(steps):
    latest, known = LatestValues(), {}  # the level of each introduced node's first metric
    for version, (action, identity) in enumerate(steps, 1):
        before, changes = set(known), latest.identity_changes
        slot = latest.find(identity.key)
        if slot is None:
            slot = latest.insert(identity.key)
        if action == "introduce":
            latest.set_identity(slot, identity)
            latest.publish(slot, version, [(0, version)], 10 * version)
            known[identity] = version
        elif action == "remove":
            latest.remove(slot)
            known.pop(identity, None)

        assert (latest.identity_changes > changes) == (set(known) != before)
        assert latest.identities() == sorted(known, key=lambda each: each.key)
        for each in IDENTITIES:
            expected = (each, each.key) if each in known else (None, None)
            assert (latest.current(each.name), latest.at(each.address)) == expected
        for each, level in known.items():
            slot = latest.find(each.key)
            assert latest.changes(slot, level - 1, level) == ((0, level),)
            assert latest.changes(slot, level, level) == ()
            assert latest.sampled(slot, level)[0] == 10 * level
