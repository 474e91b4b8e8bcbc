"""The simulation engine: it runs the protocol's nodes in virtual time and counts their traffic."""
