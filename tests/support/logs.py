"""A log for tests of a single part."""

import io

from priomon_node.runtime.logs import Log


def quiet_log():
    return Log("text", "error", io.StringIO())
