"""The names and addresses of simulated nodes."""

from priomon_core.state.identity import Address, Identity

PORT = 7946


def node_identities(count: int) -> list[Identity]:
    """Return an `Identity` (name, generation and key) for the first start of each of `count` nodes.

    The result is sorted by key, and a node's index is its position in the result.
    """
    digits = len(str(count - 1))
    identities = []
    for number in range(count):
        host = ".".join(map(str, (10, *(number + 1).to_bytes(3))))
        identities.append(Identity(f"node{number:0{digits}}", 1, Address(host, PORT)))
    return sorted(identities, key=lambda identity: identity.key)
