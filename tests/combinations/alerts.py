"""Tells the story of story.py with alerting on every node, and judges the notifications."""

from priomon_sim.alerts.run import AlertingRun
from tests.combinations.story import Outcome, Story

FLAWS_BY_PROMISE = {  # a sender that crashed or was cut off may repeat a message
    "lost alerts": ("lost", "end lost"),
    "false alerts": ("false", "end false"),
    "duplicates": ("twice", "end twice"),
}


class AlertStory(Story):
    """The run of one case, whose outcomes are the flaws of its notifications."""

    def __init__(self, case, seed):
        super().__init__(case, seed)
        self.alerting = AlertingRun(self.driver, seed)
        self.alerting.follow_timeline(self.cluster.timeline)

    def _note_change(self):
        self.alerting.follow()

    def run(self):
        deaths = [outcome for outcome in super().run() if outcome.promise == "deaths"]
        recipients = self.alerting.recipients
        recipients.finish(self.driver.now)
        counts = recipients.result.counts
        return deaths + [
            Outcome(promise, sum(counts[flaw] for flaw in flaws), 0)
            for promise, flaws in FLAWS_BY_PROMISE.items()
        ]
