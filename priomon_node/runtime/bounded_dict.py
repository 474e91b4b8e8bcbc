"""A dictionary with a size limit, for tables whose keys come from the network."""

from __future__ import annotations

from typing import TypeVar

Key = TypeVar("Key")
Value = TypeVar("Value")


class BoundedDict(dict[Key, Value]):
    """A dictionary that keeps only the `max_size` most recently assigned entries.

    The limit prevents datagrams with forged source addresses from exhausting memory.
    """

    def __init__(self, max_size: int) -> None:
        super().__init__()
        self._max_size = max_size

    def __setitem__(self, key: Key, value: Value) -> None:
        self.pop(key, None)  # moves an existing key to the end
        super().__setitem__(key, value)
        if len(self) > self._max_size:
            del self[next(iter(self))]
