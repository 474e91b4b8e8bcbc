"""A transfer to a fast peer, beside seven slow or dead ones."""

from tests.support.probing import Send, measure_delays

OTHERS = "node[2-8]"
CASES = {
    "have 1 Mbit/s": {"kind": "degrade", "conditions": {"bandwidth": "1 Mbit/s"}},
    "have crashed": {"kind": "crash"},
    "are cut off": {"kind": "partition"},
    "lose every packet": {"kind": "degrade", "conditions": {"loss": "100%"}},
}


def measure_slowdown(case, tcp):
    """Return the time of 10 MB to node 1 while the others get 10 MB too, over its time alone."""
    settings = {
        "nodes": 9,
        "duration": 3,
        "network": {"latency": "10 ms", "bandwidth": "80 Mbit/s", "tcp": tcp},
        "faults": [{"at": 0.5, "nodes": OTHERS, **CASES[case]}],
    }
    sends = [Send(1, 0, peer, 10_000_000, reliable=True) for peer in range(1, 9)]
    (alone,) = measure_delays(sends[:1], **settings)
    (beside,) = measure_delays(sends, **settings)
    return beside / alone
