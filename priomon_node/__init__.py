"""The PrioMon agent, which runs the gossip protocol on one real machine."""

import priomon_core as priomon_core  # installs the import hooks for the paths of earlier releases
