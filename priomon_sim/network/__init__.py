"""The simulated network: topologies, links, latency, packet loss and bandwidth."""
