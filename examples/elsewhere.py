"""Run a command on the least busy machine: python examples/elsewhere.py make -j8"""

import shlex
import subprocess
import sys

import priomon

node = priomon.pick("memory < 80", by="cpu")
print(f"{node.name} is {node.cpu:.0f}% busy and runs: {shlex.join(sys.argv[1:])}", file=sys.stderr)
sys.exit(subprocess.run(["ssh", node.host, shlex.join(sys.argv[1:])]).returncode)
