"""Key presses, signals and modes of a POSIX terminal, on a pseudo-terminal."""

import os
import signal
from contextlib import suppress
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from priomon_node.platform.terminal import Terminal

termios = pytest.importorskip("termios")


@pytest.fixture
def pty():
    """Yield a terminal in raw mode, with the descriptors of the user's and the program's side."""
    user, program = os.openpty()
    modes, terminal = termios.tcgetattr(program), Terminal(program, program)
    terminal.enter_raw_mode()
    yield SimpleNamespace(terminal=terminal, user=user, program=program, original_modes=modes)
    for descriptor in (user, program):
        with suppress(OSError):
            os.close(descriptor)


@pytest.mark.parametrize("key", ["q", "\x03", "\x1b", "\x1b[A", "é"])
def test_key_arrives_at_once_and_without_echo(pty, key):
    os.write(pty.user, key.encode())
    assert pty.terminal.read(Mock()) == key
    pty.terminal.write("ü\n")
    assert os.read(pty.user, 100).decode() == "ü\n"


def test_original_modes_are_restored(pty):
    assert termios.tcgetattr(pty.program) != pty.original_modes
    pty.terminal.leave_raw_mode()
    assert termios.tcgetattr(pty.program) == pty.original_modes


@pytest.mark.parametrize(("name", "resumes"), [(None, 0), ("SIGWINCH", 0), ("SIGCONT", 1)])
def test_wakeup_or_signal_ends_the_wait_for_a_key(pty, name, resumes):
    on_resume = Mock()
    with pty.terminal.handling_signals():
        signal.raise_signal(getattr(signal, name)) if name else pty.terminal.wake()
        assert pty.terminal.read(on_resume) == ""
    assert on_resume.call_count == resumes


@pytest.mark.parametrize(("name", "code"), [("SIGTERM", 143), ("SIGHUP", 129)])
def test_signal_exits_through_the_cleanup_code_and_gets_its_handler_back(pty, name, code):
    number = getattr(signal, name)
    before = signal.getsignal(number)
    with pytest.raises(SystemExit, match=str(code)), pty.terminal.handling_signals():
        signal.getsignal(number)(number, None)
    assert signal.getsignal(number) == before
    assert signal.set_wakeup_fd(-1) == -1


def test_closed_terminal_counts_as_a_hangup(pty):
    os.close(pty.user)
    with pytest.raises(SystemExit, match="129"):
        pty.terminal.read(Mock())
    pty.terminal.leave_raw_mode()
