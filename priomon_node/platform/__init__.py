"""Everything in the agent that differs between Linux, macOS and Windows, except measuring.

    event_loop  the event loop and the clock
    files       default folders, permissions and durability
    processes   subprocesses, and this process's user and resources
    sd_notify   messages to systemd
    signals     requests to stop and to reload
    tcp         connections to a name with several addresses
    terminal    keyboard input and the standard streams

Other modules must import on every system, so they leave modules such as `pwd`, `resource` and
`termios` to this package.
"""

import sys

IS_LINUX = sys.platform == "linux"
IS_MACOS = sys.platform == "darwin"
IS_WINDOWS = sys.platform == "win32"
