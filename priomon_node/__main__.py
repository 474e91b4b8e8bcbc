"""`python -m priomon_node`, and how all commands are loaded."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def quiet_interrupt() -> Iterator[None]:
    """Meanwhile Ctrl-C ends the process without a traceback."""
    handler = signal.getsignal(signal.SIGINT)
    if handler is not signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    yield
    signal.signal(signal.SIGINT, handler)


def main(name: str | None = None) -> None:
    """The command `priomon-node` of the first release."""
    with quiet_interrupt():
        from priomon_node.cli import main as command
    command(prog_name=name)


if __name__ == "__main__":
    main("python -m priomon_node")
