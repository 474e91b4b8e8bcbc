"""`python -m priomon_node`, and how all commands are loaded."""

import signal
from importlib import import_module


def run_command(module: str = "priomon_node.cli", name: str | None = None) -> None:
    """Run the command `main` of a module. While that loads, Ctrl-C ends the process without a traceback."""
    handler = signal.getsignal(signal.SIGINT)
    if handler is not signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    command = import_module(module).main
    signal.signal(signal.SIGINT, handler)
    command(prog_name=name)


if __name__ == "__main__":
    run_command(name="python -m priomon_node")
