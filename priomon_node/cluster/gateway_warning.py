"""The words in which the log, `status` and `doctor` warn of a gateway that has a data budget."""

GATEWAY_REASON = "this machine is the only way between some others, and carries their traffic"
GATEWAY_ADVICE = "remove the budget with --data off, or add a path through a machine without one"
