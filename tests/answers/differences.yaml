# The answers that a release changes on purpose, against the release before it. An entry has:
#
# agents, explanations, fleets, simulations: patterns for the paths that compare.py prints, by program
# reason: why these answers change
# changelog: words from the release's entry in CHANGELOG.md

0.15.0:
  - simulations: ["alarms*", "followed*spike.values.*", "followed*spike.spikes.0.seconds"]
    reason: With scuttlebutt, an alarm no longer waits for a round.
    changelog: Alarms spread as
  - simulations: ["*defaults.stored_format"]
    fleets: ["settings.stored_format"]
    reason: The format tells which stored scenarios ran scuttlebutt without rumours.
    changelog: Stored scenarios get that by themselves
