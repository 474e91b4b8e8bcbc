"""The `Echo` message, which exists since wire format 3.

The receiver of an `Echo` answers immediately with an `Echo` that has the same number. Pings cannot
serve this purpose, because an ack does not say which of several pings it answers.
"""

from __future__ import annotations

from priomon_core.congestion.line_reports import LineReport
from priomon_core.state.messages import HEADER_BYTES, Claim, Message, claims_size
from priomon_core.state.table import varint_size


class Echo(Message):
    """A round-trip probe or its immediate reply, matched by `number` (0 to 255).

    Both carry `reports`, sorted by key. `backlog` is how long the sender's oldest update for the
    recipient has been waiting, encoded with `encode_age`, or 0 if none is waiting.
    """

    __slots__ = ("backlog", "is_answer", "number", "reports")

    def __init__(
        self,
        sender: int,
        number: int,
        is_answer: bool,
        backlog: int,
        reports: tuple[LineReport, ...],
        claims: tuple[Claim, ...] = (),
    ) -> None:
        size = (
            HEADER_BYTES
            + 3
            + varint_size(len(reports))
            + sum(report.size for report in reports)
            + claims_size(claims)
        )
        super().__init__(sender, size, False, claims)
        self.number = number
        self.is_answer = is_answer
        self.backlog = backlog
        self.reports = reports
