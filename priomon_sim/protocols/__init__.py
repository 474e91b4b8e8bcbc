"""Well-known gossip protocols, to use as baselines, to subclass, or to read as examples.

They use only the public API. docs/guides/protocol-library.md shows a result of each.
"""

from priomon_sim.protocols.cyclon import Cyclon
from priomon_sim.protocols.flood import Flood
from priomon_sim.protocols.gossipsub import GossipSub
from priomon_sim.protocols.hyparview import HyParView
from priomon_sim.protocols.plumtree import Plumtree
from priomon_sim.protocols.push_sum import PushSum, PushSumNode
from priomon_sim.protocols.rumours import Pull, Push, PushPull

__all__ = [
    "Cyclon",
    "Flood",
    "GossipSub",
    "HyParView",
    "Plumtree",
    "Pull",
    "Push",
    "PushPull",
    "PushSum",
    "PushSumNode",
]
