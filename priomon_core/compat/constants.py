"""Constants that earlier releases exported, and that no longer have any effect."""

OWN_ALARM_BURST = 25
