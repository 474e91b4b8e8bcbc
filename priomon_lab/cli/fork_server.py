"""Loads an agent's code once, and forks all local agents of a run; see orchestrator/forking.py.

The input is a JSON list with each agent's `arguments`, the file descriptor for its `log`, and the
path of its network `namespace` or null. The output has the lines `INDEX pid NUMBER` and
`INDEX returncode NUMBER`. The server exits after the last agent, and no agent outlives it.

The agents share no randomness: `random` reseeds itself after a fork, and all other generators are
created when an agent starts.
"""

import gc
import json
import os
import sys
from collections.abc import Sequence
from importlib import import_module
from typing import Any

from priomon_lab.cli.agent import agent
from priomon_lab.experiment.greeting import identify_code
from priomon_lab.kernel.namespaces import die_with_parent, join_namespace
from priomon_node.cli.systemd import cache_bytecode

STDOUT, STDERR = 1, 2


def load_agent_code() -> None:
    """Import everything that an agent for experiments needs."""
    cache_bytecode()
    import_module("priomon_lab.experiment.api")
    import_module("priomon_lab.experiment.precise_loop")
    import_module("cryptography.x509")  # for the certificate that the orchestrator asks for
    identify_code()


def main() -> None:
    """Start the agents, and report when they start and exit."""
    gc.disable()
    load_agent_code()
    gc.freeze()  # a collection would write to every object, and so copy the shared pages
    gc.enable()
    requests = json.load(sys.stdin)
    indexes = {}
    for index, request in enumerate(requests):
        try:
            if (pid := os.fork()) == 0:
                _become_agent(request, requests[index:])
        except OSError as error:
            os.write(request["log"], f"{error.strerror}; use fewer nodes\n".encode())
            print(index, "returncode", 1, flush=True)
        else:
            indexes[pid] = index
            print(index, "pid", pid, flush=True)
        os.close(request["log"])
    _discard_output(STDERR)  # so far, it went to the first agent's log
    while indexes:
        pid, status = os.wait()
        print(indexes.pop(pid), "returncode", os.waitstatus_to_exitcode(status), flush=True)


def _become_agent(request: dict[str, Any], inherited: Sequence[dict[str, Any]]) -> None:
    """Run an agent in the forked process. This never returns, even after an error."""
    code = 1
    try:
        os.dup2(request["log"], STDERR)
        _discard_output(STDOUT)
        for each in inherited:
            os.close(each["log"])
        die_with_parent()
        # Linux shares the processors equally among sessions, and applies `nice` only within one.
        if os.nice(0) == 0:
            os.setsid()
        if request["namespace"] is not None:
            join_namespace(request["namespace"])
        agent.main(request["arguments"], "python -m priomon_lab agent")
    except SystemExit as error:
        code = int(error.code or 0)
    except BaseException as error:
        sys.excepthook(type(error), error, error.__traceback__)
    finally:
        os._exit(code)


def _discard_output(descriptor: int) -> None:
    null = os.open(os.devnull, os.O_WRONLY)
    os.dup2(null, descriptor)
    os.close(null)


if __name__ == "__main__":
    main()
