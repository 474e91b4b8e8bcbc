# The answers that a release changes on purpose, against the release before it. An entry has:
#
# agents, explanations, fleets, simulations: patterns for the paths that compare.py prints, by program
# reason: why these answers change
# changelog: words from the release's entry in CHANGELOG.md

0.14.0:
  - simulations: [defaults.*]
    reason: A scenario without `defaults` has the settings of installed agents.
    changelog: "For the former results, add `defaults: simulator`"
  - simulations: [alarms with sample_every.*]
    reason: Nodes check their alarms between samples, also if `sample_every` is set.
    changelog: Setting `sample_every` no longer turns off the checks of alarms
