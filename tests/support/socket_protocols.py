"""Protocols for tests on real sockets. Worker processes import them by name."""

import os

import priomon_sim as sim


class Quiet(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        pass


class Greeter(Quiet):
    """Sends each neighbour a datagram and some large reliable messages, and waits for theirs."""

    blocks: int = sim.parameter(1)

    @sim.hook
    def setup(self):
        self.heard = {peer: [] for peer in self.neighbours}
        self.greeted = set()
        for peer in self.neighbours:
            self.send(peer, (self.me, None), 10)
            for number in range(self.blocks):
                self.send(peer, (number, bytes(100_000)), 100, reliable=True)

    def received(self, peer, message):
        number, block = message
        self.record_distribution("arrival", self.now / 1e9, "s")
        if block is None:
            assert number == peer
            self.greeted.add(peer)
        else:
            assert number == len(self.heard[peer])
            self.heard[peer].append(number)
            self.count_event("block bytes", len(block))

    @sim.hook
    def measure(self):
        return os.getpid(), len(self.greeted) + sum(map(len, self.heard.values()))

    @sim.hook
    def measure_cluster(self, reports):
        processes, messages = zip(*reports.values(), strict=True)
        self.record_value("processes", len(set(processes)))
        if min(messages) == (self.cluster_size - 1) * (1 + self.blocks):
            self.stop_run()


class Counter(Quiet):
    """Counts what happens to a node. None of it depends on when messages arrive."""

    @sim.hook
    def setup(self):
        self.count_event("starts")
        self.count_event("remembered starts", len(self.stable_storage))
        self.stable_storage["started"] = True
        self.tick()

    def tick(self):
        self.count_event(f"ticks of {self.me}")
        self.set_timer("70 ms", self.tick)

    def begin(self, peers):
        assert len(set(peers)) == 2 and set(peers) <= set(self.neighbours)
        if self.me != 0:  # node 0 restarts, with a random phase
            self.count_event(f"rounds of {self.me}")

    @sim.hook
    def leaving(self):
        self.count_event("goodbyes")

    @sim.hook
    def measure(self):
        self.count_event("probes")


class Mourner(Quiet):
    """Node 0 will leave. Nodes 1 and 3 write to it, 4 hears from it, and 2 and 5 do both."""

    @sim.hook
    def setup(self):
        self.log = []
        for peer in {0: [2, 4, 5], 4: []}.get(self.me, [0]):
            self.send(peer, "withdrawn", 10, reliable=True).cancel()
            self.send(peer, "hello", 20_000, reliable=True)

    @sim.hook
    def leaving(self):
        self.send(5, "bye", 10, reliable=True)

    def received(self, peer, message):
        self.log.append(message)

    @sim.hook
    def transfer_progressed(self, peer):
        self.log.append("part")

    @sim.hook
    def connection_broken(self, peer):
        self.count_event(" ".join([f"{self.me} lost {peer}", *self.log]))


class SendsItself(Quiet):
    def begin(self, peers):
        self.send(peers[0], ("hello", self), 8)


class Divides(Quiet):
    def begin(self, peers):
        return 1 / self.me


class Exits(Quiet):
    def begin(self, peers):
        os._exit(1)
