"""Hides what macOS lacks from every process that has this folder in PYTHONPATH.

PrioMon and its tests see macOS as their platform. Libraries still see Linux, and psutil still
reads /proc, because they were built for Linux.
"""

import _socket  # tests check that the core does not import `socket`
import errno
import fcntl
import os
import platform
import resource
import shutil
import signal
import sys
import time
from types import ModuleType

REAL_PLATFORM = sys.platform
MAX_OPEN_FILES = 256
PATHS = ("/proc/", "/sys/", "/dev/full/", "/run/systemd/")
PROGRAMS = {"ip", "nft", "nsenter", "setpriv", "systemctl", "systemd-analyze", "tc", "unshare"}
NAMES = {
    os: "O_PATH O_TMPFILE eventfd fdatasync memfd_create pidfd_open pipe2 "
    "posix_fadvise posix_fallocate sched_getaffinity sched_setaffinity setns setresuid unshare",
    resource: "RUSAGE_THREAD",
    signal: "SIGRTMIN pidfd_send_signal sigtimedwait sigwaitinfo",
    _socket: "AF_NETLINK MSG_ERRQUEUE SO_PEERCRED TCP_KEEPIDLE TCP_USER_TIMEOUT",
    time: "CLOCK_BOOTTIME",
}


def is_ours(frame):
    return (frame.f_globals.get("__package__") or "").startswith(("priomon", "tests"))


class System(ModuleType):
    _platform = REAL_PLATFORM

    @property
    def platform(self):
        name = self._platform  # a test may have replaced it
        return "darwin" if name is REAL_PLATFORM and is_ours(sys._getframe(1)) else name

    @platform.setter
    def platform(self, name):
        self._platform = name


def find_caller():
    """Return the innermost frame outside this file and the standard library."""
    frame = sys._getframe()
    passed_over = {__name__, *sys.stdlib_module_names}
    while frame.f_back and frame.f_globals.get("__name__", "").partition(".")[0] in passed_over:
        frame = frame.f_back
    return frame


def refuse_linux_features(event, arguments):
    def fail(number, name):
        raise OSError(number, os.strerror(number), name)

    if event in ("open", "os.listdir", "os.scandir", "os.stat"):
        if f"{arguments[0]}/".startswith(PATHS) and is_ours(find_caller()):
            fail(errno.ENOENT, arguments[0])
    elif event == "subprocess.Popen" and arguments[0] in PROGRAMS:
        fail(errno.ENOENT, arguments[0])
    elif event == "socket.bind" and is_ours(find_caller()):
        host = str(arguments[1][0])  # for a Unix socket, the first character of its name
        if host == "\0" or (host.startswith("127.") and host != "127.0.0.1"):
            fail(errno.EADDRNOTAVAIL, host)


def stat(path, *, read=os.stat, **options):
    refuse_linux_features("os.stat", [path])  # Python has no audit event for it
    return read(path, **options)


def getrusage(who, read=resource.getrusage):
    """Give the peak memory in bytes, as macOS does. Linux counts kibibytes."""
    usage = read(who)
    if not is_ours(find_caller()):
        return usage
    return resource.struct_rusage((*usage[:2], usage.ru_maxrss * 1024, *usage[3:]))


def which(name, *arguments, search=shutil.which, **options):
    return None if name in PROGRAMS else search(name, *arguments, **options)


for module, names in NAMES.items():
    for name in names.split():
        vars(module).pop(name, None)
        if name in getattr(module, "__all__", ()):
            module.__all__.remove(name)
if hasattr(os, "process_cpu_count"):  # it would call sched_getaffinity
    os.process_cpu_count = os.cpu_count
fcntl.F_FULLFSYNC = fcntl.F_GETFD  # only macOS has it
for functions in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
    functions.add(stat)
os.stat = stat
resource.getrusage = getrusage
shutil.which = which
platform.libc_ver = lambda *_: ("", "")
open_files, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (min(open_files, MAX_OPEN_FILES), hard_limit))
del sys.platform  # or optimised bytecode would read it past the property
sys.__class__ = System
sys.addaudithook(refuse_linux_features)
