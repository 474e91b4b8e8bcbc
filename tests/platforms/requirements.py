#!/usr/bin/env python3
"""Prints the agent's requirements from setup.cfg, and those of the extras given as arguments."""

import sys
from configparser import ConfigParser
from pathlib import Path

if __name__ == "__main__":
    setup = ConfigParser()
    setup.read(Path(__file__).parents[2] / "setup.cfg", encoding="utf-8")
    print(setup["options"]["install_requires"].strip())
    for extra in sys.argv[1:]:
        print(setup["options.extras_require"][extra].strip())
