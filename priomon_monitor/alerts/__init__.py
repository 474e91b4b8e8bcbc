"""Alerting without a server: every agent evaluates the same rules, and one sends each notification.

evaluation/                                finds out which alerts fire, and records their episodes
delivery/                                  sends each channel what it is owed
own_problems                               raises alerts about the agents themselves
watchdog, cluster_outages                  reveal a failure of the whole cluster, during and after
wording                                    the text of alerts
shared_store, shared_config                store and edit the cluster-wide channels and rules
silences, maintenance                      mute alerts now, or on a schedule
dependencies                               what each check and job depends on
notices, views                             the data of the page and the HTTP API
service                                    wires these parts together

priomon_core/alerting has the model: episodes, receipts, and who sends what.
"""

from priomon_core.errors import PriomonError
from priomon_node.features import Command, Feature, Heading

FEATURE = Feature(
    sections=(
        "priomon_monitor.alerts.sections.channels:ChannelSection",
        "priomon_monitor.alerts.sections.rules:RuleSection",
        "priomon_monitor.alerts.sections.silences:SilenceSection",
    ),
    commands=(Command("priomon_monitor.alerts.commands.alerts:alerts", Heading.ALERT, position=1),),
    findings="priomon_monitor.alerts.doctor:findings",
    status_rows=(("channels", "priomon_monitor.alerts.doctor:status_rows"),),
    output_position=1,
)


class ChannelError(PriomonError):
    """A failure to deliver a notification. The message says why.

    `seconds` is the pause that the server asked for. `is_outdated` means that the notification
    stopped being true before it was sent. `is_silent` means that the server was unreachable.
    `summary` is the reason without anything that the server said, for people who are not admins.
    `is_refused` means that the server rejects this message for its size or content, and may accept
    another. It is None if the failure does not tell.

    These names are also keys in the output of send.py, so they cannot change.
    """

    def __init__(
        self,
        reason: str,
        seconds: float = 0.0,
        is_outdated: bool = False,
        is_silent: bool = False,
        summary: str = "",
        is_refused: bool | None = False,
    ) -> None:
        super().__init__(reason)
        self.seconds = seconds
        self.is_outdated = is_outdated
        self.is_silent = is_silent
        self.summary = summary or reason
        self.is_refused = is_refused

    @property
    def has_connected(self) -> bool:
        """Whether the failure shows that this machine can reach the server."""
        return not self.is_silent


class SenderError(ChannelError):
    """The sending process has crashed or run out of time, so nobody knows how far it got."""

    @property
    def has_connected(self) -> bool:
        """False, because the process may never have reached the server."""
        return False
