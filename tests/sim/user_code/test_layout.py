"""Python reads the attributes of a plain protocol on its fast path, whoever sets them first."""

import dis

import priomon_sim as sim


class Base(sim.Protocol):
    has_replica = False
    total = 1.0

    def begin(self, peers):
        self.total /= 2
        self.rounds = 1
        self.send(peers[0], self.total, size=8)


class Derived(Base):
    def received(self, peer, message):
        self.last = message
        self.total += self.last * getattr(self, "rounds", 0)


def test_attributes_that_handlers_set_first_stay_inside_the_instances():
    sim.run(nodes=500, duration=10, gossip={"strategy": Derived}, shared_state=True, quiet=True)
    steps = {
        (each.opname, each.argval) for each in dis.get_instructions(Derived.received, adaptive=True)
    }
    # Python has no fast way to assign a name that the class has too.
    assert steps >= {
        ("LOAD_ATTR_INSTANCE_VALUE", "total"),
        ("LOAD_ATTR_INSTANCE_VALUE", "last"),
        ("STORE_ATTR_INSTANCE_VALUE", "last"),
    }
