"""The read password, which an agent with a key asks for even on loopback."""

from priomon_node.network.keys import Keyring
from priomon_node.network.tokens import Permission, derive_token


def read_password(key_file):
    return derive_token(Keyring.load(key_file, {}).keys[0], Permission.READ)


def reader_headers(key_file):
    """Return the headers with which a request reads from an agent that has this key file."""
    return {"Authorization": f"Bearer {read_password(key_file)}"}
