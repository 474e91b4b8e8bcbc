"""Reads a recording as the player does."""

import json
import zlib

import numpy as np


def unpack(packed):
    """Decode the output of `pack` into the JSON document and the named arrays."""
    head, _, body = zlib.decompress(packed).partition(b"\n")
    document = json.loads(head)
    columns = {}
    for name, column in document.pop("columns").items():
        dtype = np.dtype(column["type"]).newbyteorder("<")
        count = int(np.prod(column["shape"]))
        columns[name] = np.frombuffer(body, dtype, count, column["at"]).reshape(column["shape"])
    return document, columns
