"""Creates anonymous network namespaces, and runs programs in them.

Unlike those of `ip netns`, these namespaces have no name in the file system. The kernel removes
each one, with its interfaces and rules, when its last process and file descriptor are gone.
"""

import ctypes
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from priomon_core.errors import PriomonError

CLONE_NEWUSER = 0x10000000
CLONE_NEWNET = 0x40000000
PR_SET_PDEATHSIG = 1
CURRENT_NAMESPACE = "/proc/thread-self/ns/net"
PACKAGES = {"ip": "iproute2", "tc": "iproute2", "nft": "nftables", "setpriv": "util-linux"}
SYSCTL = Path("/proc/sys")
# The values with which an ordinary user can build a network in a user namespace.
USER_NAMESPACE_SETTINGS = {
    "kernel.apparmor_restrict_unprivileged_userns": "0",  # 1 by default since Ubuntu 24.04
    "kernel.unprivileged_userns_clone": "1",
}


class KernelError(PriomonError):
    """The kernel network cannot be built on this machine."""


def find_program(name: str) -> str:
    """Return the path of one of the programs in `PACKAGES`. Raises `KernelError`."""
    path = shutil.which(name) or shutil.which(name, path="/usr/sbin:/sbin")
    if path is None:
        raise KernelError(f"a kernel network needs `{name}`; install the package {PACKAGES[name]}")
    return path


def leave_host_network() -> None:
    """Move this thread into an empty network namespace, with the right to create more.

    A process without that right becomes root in a new user namespace. Linux allows this only while
    the process has one thread, so call this before importing numpy. Raises `KernelError`.
    """
    if not sys.platform.startswith("linux"):
        raise KernelError("a kernel network needs Linux; use --network emulated")
    for name in PACKAGES:
        find_program(name)
    try:
        try:
            _call_libc("unshare", CLONE_NEWNET)
        except PermissionError:
            _enter_user_namespace()
    except OSError as error:
        advice = "run this command as root, or allow unprivileged user namespaces"
        if setting := _find_restriction():
            advice += f" with `sudo sysctl {setting}`"
        raise KernelError(
            f"cannot create a network namespace ({error.strerror}); {advice}"
        ) from error


def _find_restriction() -> str | None:
    """Return NAME=VALUE for a kernel setting that must change to allow user namespaces, if any."""
    for name, allowing in USER_NAMESPACE_SETTINGS.items():
        with suppress(OSError):  # most kernels have only some of these settings
            if SYSCTL.joinpath(*name.split(".")).read_text().strip() != allowing:
                return f"{name}={allowing}"
    return None


def _enter_user_namespace() -> None:
    user, group = os.geteuid(), os.getegid()
    _call_libc("unshare", CLONE_NEWUSER | CLONE_NEWNET)
    Path("/proc/self/setgroups").write_text("deny")
    Path("/proc/self/uid_map").write_text(f"0 {user} 1")
    Path("/proc/self/gid_map").write_text(f"0 {group} 1")


def join_namespace(path: str) -> None:
    """Move this thread into the namespace with this `Namespace.path`. Raises `OSError`."""
    with Path(path).open("rb") as namespace:
        _call_libc("setns", namespace.fileno(), CLONE_NEWNET)


def die_with_parent() -> None:
    """Let the kernel kill this process when its parent exits. Raises `OSError`."""
    _call_libc("prctl", PR_SET_PDEATHSIG, signal.SIGKILL)


class Namespace:
    """A new network namespace. Raises `OSError`."""

    def __init__(self) -> None:
        with _restoring_namespace():
            _call_libc("unshare", CLONE_NEWNET)
            self._descriptor = os.open(CURRENT_NAMESPACE, os.O_RDONLY)
        self.path = f"/proc/{os.getpid()}/fd/{self._descriptor}"
        """The file by which `ip` can refer to the namespace."""

    def close(self) -> None:
        """Let the kernel remove the namespace once its processes have exited."""
        os.close(self._descriptor)

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Enter the namespace. Sockets, threads and processes created meanwhile stay in it."""
        with _restoring_namespace():
            _call_libc("setns", self._descriptor, CLONE_NEWNET)
            yield

    def run(self, command: str, script: Iterable[str] = ()) -> str:
        """Run a command with the lines of `script` as its input, and return its output.

        Raises `KernelError` if it fails.
        """
        program, *arguments = command.split()
        with self.entered():
            result = subprocess.run(
                [find_program(program), *arguments],
                input="".join(f"{line}\n" for line in script),
                capture_output=True,
                text=True,
                start_new_session=True,  # Ctrl-C must reach only this process
            )
        if result.returncode:
            raise KernelError(
                f"{program} failed ({' '.join(result.stderr.split())}); "
                "check that the kernel has veth, bridge, sch_tbf and nf_tables"
            )
        return result.stdout


@contextmanager
def _restoring_namespace() -> Iterator[None]:
    with Path(CURRENT_NAMESPACE).open("rb") as original:
        try:
            yield
        finally:
            _call_libc("setns", original.fileno(), CLONE_NEWNET)


def _call_libc(function: str, *arguments: int) -> None:
    """Call a function of the C library. Raises `OSError`."""
    if getattr(ctypes.CDLL(None, use_errno=True), function)(*arguments):
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
