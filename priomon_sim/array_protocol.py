"""The base class for protocols that keep the state of all nodes in numpy arrays.

    class Rumour(sim.ArrayProtocol):
        def setup(self):
            self.informed = np.arange(self.size) == 0

        def begin(self, nodes, peers):
            knows = self.informed[nodes]
            self.send(nodes[knows], peers[knows], size=16)

        def received(self, nodes, peers):
            self.informed[nodes] = True

    run = sim.run(nodes=1_000_000, duration="40 s", gossip={"strategy": Rumour})

docs/reference/protocol-classes.md describes the interface, and protocols/rumours.py uses it.
"""

from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
from numpy.typing import ArrayLike, NDArray

from priomon_core.errors import SettingError
from priomon_results.measure.custom import CustomMeasures, Headline
from priomon_sim.network.sparse import Adjacency
from priomon_sim.scenario.units import DURATION
from priomon_sim.user_code.hooks import find_method

type Nodes = NDArray[np.intp]  # node numbers
Handler = Callable[..., None]
Send = Callable[[Handler, ArrayLike, ArrayLike, tuple[ArrayLike, ...], ArrayLike], None]
type SetTimer = Callable[[Handler, NDArray[np.int64], ArrayLike, tuple[ArrayLike, ...]], None]

MAX_LISTED_NEIGHBOURS = 100_000_000  # per call of `neighbours_of`; they take about 4 GB


class ArrayProtocol:
    """The base class of a protocol for millions of nodes. One instance simulates all of them.

    Time advances in steps of `gossip.step`. In each step, `received` gets all messages that arrive,
    timers fire, and then `begin` gets all nodes whose round starts.

    Attributes:
        size: The number of nodes. They are numbered from 0.
        now: The time in nanoseconds since the start of the run.
        running: A read-only array that is true for each node that is up.
        random: A numpy generator. The same seed gives the same run.
    """

    has_replica = False

    size: int
    now: int
    running: NDArray[np.bool_]
    random: np.random.Generator

    def _core_attach(
        self,
        running: NDArray[np.bool_],
        random: np.random.Generator,
        graph: Adjacency,
        send: Send,
        set_timer: SetTimer,
        stop_run: Callable[[], None],
        measures: CustomMeasures,
    ) -> None:
        """Store the simulator's services. The simulator calls this before `setup`."""
        self.size = len(running)
        self.now = 0
        self.running = running
        self.random = random
        self.__send = send
        self.__measures = measures
        self.__graph = graph
        self.__set_timer = set_timer
        self.__stop_run = stop_run

    # Hooks for subclasses

    def setup(self) -> None:
        """Create the arrays that hold the nodes' state."""

    def begin(self, nodes: Nodes, peers: Nodes) -> None:
        """Start a gossip round on each of `nodes`.

        `peers` has one row per node, with `gossip.fanout` different random neighbours.
        """
        raise NotImplementedError

    def received(self, *arrays: Any, **_: Any) -> None:
        """Handle a batch of messages. Override it as `received(self, nodes, peers, *columns)`.

        Message i came from `peers[i]` and arrived at `nodes[i]`. `columns` are the arrays that were
        passed to `send`. A node can occur several times, so add with `np.add.at` instead of `+=`.
        """

    def restarted(self, nodes: Nodes) -> None:
        """Reset the state of `nodes`, which have just restarted after a crash.

        A protocol must override this to run in a scenario with restarts.
        """
        raise NotImplementedError

    def measure(self) -> None:
        """Record custom measures. This is called once per `measure.every`, and at the end."""

    # Services for subclasses

    def send(
        self,
        nodes: ArrayLike,
        peers: ArrayLike,
        *columns: ArrayLike,
        size: ArrayLike,
        handler: Handler | None = None,
        reliable: bool = False,
    ) -> None:
        """Send a datagram from each of `nodes` to its peer, or to each peer in its row of `peers`.

        Each of `columns` has one item per node, and is copied into the messages. `size` is the
        payload in bytes, for all messages or per node. The messages are passed to the method
        `handler`, by default `received`. Nodes that are down send nothing.
        """
        if reliable:
            raise SettingError(
                "send: an ArrayProtocol does not support reliable=True; "
                "use a Protocol with has_replica = False"
            )
        self.__send(handler or find_method(self, "received"), nodes, peers, columns, size)

    def set_timer(
        self, delay: ArrayLike, handler: Handler, nodes: ArrayLike, *columns: ArrayLike
    ) -> None:
        """Call `handler(nodes, *columns)` after `delay`, with all of its timers that are due then.

        `delay` is text such as "200 ms", or seconds, for all nodes or per node. It is rounded to
        at least one step. A node's timers are dropped when it stops.
        """
        self.__set_timer(handler, _to_nanoseconds(delay), nodes, columns)

    def neighbours_of(self, nodes: ArrayLike) -> tuple[Nodes, Nodes]:
        """Return `(rows, neighbours)`, in which `neighbours[i]` is a neighbour of `nodes[rows[i]]`.

        To flood, call `self.send(nodes[rows], neighbours, column[rows], size=...)`.
        """
        nodes = check_nodes("neighbours_of", "nodes", nodes, len(self.__graph)).ravel()
        total = np.broadcast_to(self.__graph.degrees(nodes), nodes.shape).sum()
        if total > MAX_LISTED_NEIGHBOURS:
            raise SettingError(
                f"neighbours_of: found {total:,} neighbours, expected at most "
                f"{MAX_LISTED_NEIGHBOURS:,} per call; use a sparse topology, such as random-regular"
            )
        return self.__graph.list_neighbours(nodes)

    def in_turns(self, nodes: Nodes, *columns: NDArray[Any]) -> Iterator[tuple[NDArray[Any], ...]]:
        """Split a batch into parts `(nodes, *columns)` in which no node occurs twice.

        The first part has each node's first message, the next part its second one, and so on.
        """
        order = np.argsort(nodes, kind="stable")
        is_first = np.diff(nodes[order], prepend=-1, append=-1) != 0
        turn = np.flatnonzero(is_first[:-1])
        while len(turn):
            rows = order[turn]
            yield tuple(column[rows] for column in (nodes, *columns))
            turn = turn[~is_first[turn + 1]] + 1

    def stop_run(self) -> None:
        """End the run after the current step, and a last call of `measure`."""
        self.__stop_run()

    def count_event(self, name: str, amount: float = 1, unit: str = "") -> None:
        """Add to a counter. Its total becomes a measure of the run."""
        self.__measures.add("counter", name, amount, unit)

    def record_value(
        self, name: str, value: ArrayLike, unit: str = "", *, headline: Headline = "both"
    ) -> None:
        """Record a value or an array of values, as `Protocol.record_value` does."""
        self.__measures.add_values(name, value, unit, headline)

    def record_distribution(
        self, name: str, values: ArrayLike, unit: str = "", *, snapshot: bool = False
    ) -> None:
        """Add one or more values to a distribution, whose percentiles become measures.

        It covers the whole run. A `snapshot` keeps only the values of the latest probe.
        """
        self.__measures.add_distribution(name, values, unit, snapshot)


def check_nodes(method: str, argument: str, nodes: ArrayLike, count: int) -> Nodes:
    """Return node numbers as an array. Raises `SettingError` unless they are below `count`."""
    array = np.atleast_1d(nodes)
    if array.dtype.kind in "iu" or not array.size:
        numbers = array.astype(np.intp, copy=False)
        if numbers.view(np.uintp).max(initial=0) < count:  # a negative number becomes a huge one
            return numbers
    raise SettingError(
        f"{method}: found {argument} from {array.min()} to {array.max()}, "
        f"expected integers from 0 to {count - 1}"
    )


def _to_nanoseconds(delay: ArrayLike) -> NDArray[np.int64]:
    try:
        if isinstance(delay, str):
            return np.asarray(DURATION.parse(delay), np.int64)
        seconds = np.asarray(delay, float)
        for extreme in (seconds.min(initial=0), seconds.max(initial=0)):
            DURATION.parse(round(float(extreme), 9))  # checks the range
    except SettingError as error:
        raise SettingError(f"set_timer: {error}") from None
    return np.asarray(np.rint(seconds * 1e9), np.int64)
