"""Matches the patterns of rules and silences against the instances that an item stands for.

One item covers a service's disposable containers or units, whose own names contain random IDs.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from fnmatch import fnmatchcase
from functools import lru_cache

_ID = "\0"  # stands for any ID in an instance's name; only a wildcard matches it
# The IDs in a pattern that names one container or unit.
_LITERAL_ID = re.compile(
    r"(?<=\.)[a-z0-9]{25}\b"  # of a Swarm task or node
    r"|(?<=_)[0-9a-f-]{32,36}(_\d+$)?"  # of a Kubernetes pod, with the restart count
    r"|(?<=-)\d{8,}-[a-z0-9]{5}(?=_)"  # of a CronJob's pod
    r"|(?<=run[-_])[0-9a-f]{12}$"  # from `docker compose run`
)


@lru_cache(maxsize=4096)
def matches_instance_name(pattern: str, name: str) -> bool:
    """Return whether a pattern matches the containers or units that the item `name` stands for."""
    general = _LITERAL_ID.sub(_ID, pattern)
    if not re.search(r"[A-Za-z0-9]", general):  # such as *.*, which would match every item
        return False
    return any(fnmatchcase(instance, general) for instance in _list_instance_names(name))


def _list_instance_names(name: str) -> Iterator[str]:
    if name.count("/") == 2:  # Kubernetes
        namespace, pod, container = name.split("/")
        for pod_name in (pod, f"{pod}-{_ID}-{_ID}", f"{pod}-{_ID}"):
            yield f"k8s_{container}_{pod_name}_{namespace}_{_ID}"
            yield f"k8s_{container}_{pod_name}_{namespace}_{_ID}_{_ID}"
    elif name.endswith(("-run", "_run")):  # Compose
        yield f"{name}{name[-4]}{_ID}"
    elif name.endswith("@.service"):  # the connections of a socket
        yield name.replace("@", f"@{_ID}-{_ID}")
    elif re.search(r"\.\d+$", name):  # a Swarm replica
        yield f"{name}.{_ID}"
    elif "." not in name:  # perhaps a global Swarm service
        yield f"{name}.{_ID}.{_ID}"
