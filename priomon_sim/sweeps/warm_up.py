"""Imported only by the fork server, to do once what each of its forks would otherwise repeat."""

import gc
from pathlib import Path

from priomon_results.sweep.store import Point
from priomon_sim.scenario.yaml_source import Location, Source
from priomon_sim.sweeps import isolation  # noqa: F401
from priomon_sim.sweeps.plan import BaseScenario
from priomon_sim.sweeps.worker import run_point

_source = Source({"nodes": 2, "duration": "1 s"}, {}, {(): Location("settings")})
run_point(BaseScenario(_source, Path()), Point(0, 0, {}, {}))
gc.freeze()  # a fork that looked at these objects would copy their pages
