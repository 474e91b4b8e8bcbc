"""Handles the log, limits, network, signals and exit code of a command that runs real agents."""

import signal
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from threading import Event, Thread, current_thread, main_thread
lazy import resource

import click

from priomon_core.errors import PriomonError
from priomon_sim.suggestions import label_error
lazy from priomon_lab.kernel.namespaces import KernelError, leave_host_network
lazy from priomon_sim.cli.main import EXIT_CODES

EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_INTERRUPTED = 1, 3, 130


def create_log(quiet: bool) -> Callable[[str], None]:
    """Return a function that prints a line of progress, unless `quiet`."""
    return lambda line: None if quiet else click.echo(line, err=True)


def raise_file_limit() -> None:
    """Raise the soft limit of open files to the hard one, because each agent needs several."""
    with suppress(ImportError, ValueError):  # Windows has no limit, and macOS refuses "unlimited"
        _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def isolate_process() -> None:
    """Leave the host's network. This must happen before any library starts a thread."""
    try:
        leave_host_network()
    except KernelError as error:
        raise click.ClickException(str(error)) from None
    signal.signal(signal.SIGTERM, signal.default_int_handler)


@contextmanager
def noting_interrupts() -> Iterator[Event]:
    """Yield an event that is set whenever SIGINT or SIGTERM raises `KeyboardInterrupt`.

    Python discards the exception if it is raised in a finalizer, and the run would then go on.
    """
    stop = Event()

    def interrupt(*_: object) -> None:
        Thread(target=stop.set).start()  # the interrupted thread may hold the event's lock
        raise KeyboardInterrupt

    candidates = (signal.SIGINT, signal.SIGTERM) if current_thread() is main_thread() else ()
    with ExitStack() as restore:
        for number in candidates:
            if signal.getsignal(number) in (signal.default_int_handler, signal.SIG_DFL):
                restore.callback(signal.signal, number, signal.signal(number, interrupt))
        yield stop


@contextmanager
def exiting_on_errors(context: click.Context, interrupted: str = "interrupted") -> Iterator[None]:
    """Print an error, or after Ctrl-C the text `interrupted`, and exit with its code."""
    try:
        yield
    except PriomonError as error:
        click.echo(label_error(str(error)), err=True)
        context.exit(EXIT_CODES.get(type(error).__name__, EXIT_FAILED))
    except KeyboardInterrupt:
        click.echo(interrupted, err=True)
        context.exit(EXIT_INTERRUPTED)
