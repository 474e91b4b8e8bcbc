"""Measure the CPU time of an HTTPS probe, and the memory that health checks add to an agent.

    python -m benchmarks.probe_cost

Every check verifies the certificate of a server on loopback against the system's authorities plus
that certificate.
"""

from __future__ import annotations

import json
import ssl
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import psutil

from tests.support.agent_process import UNCOMMON, Running
from tests.support.sites import Site, write_certificate
from tests.support.waiting import WAIT_SECONDS, until

# Runs in a process of its own, so that the server's CPU time is not counted.
TIME_PROBES = """
import asyncio, sys, time
from priomon_node.probes.prober import Prober
from priomon_node.probes.target import parse_target

async def main(count=100):
    prober = Prober(parse_target(sys.argv[1]), timeout=60)
    await prober.probe()
    started = time.process_time()
    for _ in range(count):
        assert (await prober.probe()).cause is None
    print(f"CPU time per HTTPS probe: {(time.process_time() - started) / count * 1000:.1f} ms")

asyncio.run(main())
"""


def measure_memory(folder: Path, url: str, count: int, environment: dict[str, str]) -> float:
    """Return the resident megabytes of an agent once its `count` checks have passed."""
    settings = folder / "agent.yaml"
    checks = {f"site{number}": {"check": url} for number in range(count)}
    settings.write_text(json.dumps({"metrics": checks}))
    agent = Running(folder, "web", "--config", str(settings), environment=environment)

    def have_passed() -> bool:
        return all(check["state"] == "passing" for check in agent.get("/v1/status")["checks"])

    try:
        agent.complete("web")
        until(have_passed)
        return psutil.Process(agent.process.pid).memory_info().rss / 1e6
    finally:
        agent.end()


def main() -> None:
    """Print the figures."""
    with TemporaryDirectory() as name:
        folder = Path(name)
        certificate, bundle = folder / "site.pem", folder / "bundle.pem"
        write_certificate(certificate)
        system_file = ssl.get_default_verify_paths().cafile
        authorities = Path(system_file).read_bytes() if system_file else b""
        bundle.write_bytes(authorities + certificate.read_bytes())
        environment = {"SSL_CERT_FILE": str(bundle)}
        with Site(certificate=certificate) as site:
            command = [sys.executable, "-c", TIME_PROBES, site.url]
            subprocess.run(command, env=UNCOMMON | environment, check=True, timeout=WAIT_SECONDS)
            baseline = measure_memory(folder, site.url, 0, environment)
            print(f"memory without checks: {baseline:.1f} MB")
            for count in (1, 20):
                added = measure_memory(folder, site.url, count, environment) - baseline
                print(f"added by {count} HTTPS checks: {added:.1f} MB")


if __name__ == "__main__":
    main()
