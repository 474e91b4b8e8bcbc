"""An invitation, and the formats in which invitations.json stores it."""

from __future__ import annotations

import hmac
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, field
from typing import Any

from priomon_node.state.file import Stored

# A machine may repeat its join request for this long, in case the response was lost.
RETRY_WINDOW_SECONDS = 60


@dataclass(slots=True)
class Invitation:
    """An invitation that lets up to `uses` machines join until the Unix time `ends`.

    `secret` is in hexadecimal. `joined` maps the public key of each machine that has joined to its
    join time and address. `keys` has the names of the cluster keys that it hands out.
    """

    secret: str
    uses: int
    ends: float
    joined: dict[str, tuple[float, str]] = field(default_factory=dict)
    keys: list[str] | None = None  # None until `add_missing_keys`
    marker: str = ""

    @property
    def download_token(self) -> str:
        """The part of the wheel's URL that proves the invitation. It does not reveal the secret."""
        return hmac.digest(bytes.fromhex(self.secret), b"download", "sha256")[:8].hex()

    def refusal_reason(self, public_key: str, now: float) -> str | None:
        """Return why the machine with this public key may not join, or None if it may."""
        if now >= self.ends:
            return "it has expired or was revoked"
        if public_key in self.joined:
            joined_at, _ = self.joined[public_key]
            is_exhausted = now - joined_at > RETRY_WINDOW_SECONDS
        else:
            is_exhausted = len(self.joined) >= self.uses
        return "it has reached its limit of machines" if is_exhausted else None


def _parse_invitations(content: Any) -> list[Invitation]:
    keys, markers = content.get("keys", {}), content.get("markers", {})
    return [
        Invitation(**fields, keys=keys.get(str(index)), marker=markers.get(str(index), ""))
        for index, fields in enumerate(content["invitations"])
    ]


def add_missing_keys(invitations: Iterable[Invitation], key_names: Callable[[], list[str]]) -> None:
    """Let the invitations of releases before 0.4.0, which name no keys, hand out today's."""
    for invitation in invitations:
        if invitation.keys is None:
            invitation.keys = key_names()


def dump_invitations(invitations: Iterable[Invitation]) -> dict[str, Any]:
    """Return the content of the file."""
    rows = list(map(asdict, invitations))
    keys = {str(index): row.pop("keys") for index, row in enumerate(rows)}
    markers = {str(index): row.pop("marker") for index, row in enumerate(rows)}
    return {"invitations": rows, "keys": keys, "markers": markers}


FILE = Stored(
    "invitations.json",
    _parse_invitations,
    (lambda invitations: {"invitations": invitations},),
    durable=True,
)
