"""Planning: the network and the timeline of faults that a scenario describes, before it runs."""
