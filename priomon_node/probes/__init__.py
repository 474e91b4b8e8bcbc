"""Probes a URL, a TCP port or a host, and says why it failed.

    prober = Prober(parse_target("https://example.org/"), timeout=10)
    result = await prober.probe()

`target` and `result` hold plain data. `prober` is the entry point, and `connector`, `http` and
`ping` do the I/O. Nothing here knows about metrics, settings or the cluster.
"""
