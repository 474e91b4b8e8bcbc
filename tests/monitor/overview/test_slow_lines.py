"""The notices about slow lines."""

from __future__ import annotations

from priomon_core.config import SECOND
from priomon_core.congestion.line_reports import LineStatus
from priomon_node.cluster.slow_lines import SlowLineNotices
from tests.node.cluster.test_slow_lines import PI
from tests.node.cluster.test_slow_lines import agent as agent
from tests.support.overview import build_overview


def test_slow_link_notice_is_shown_only_while_the_link_is_a_bottleneck(agent):
    lines = SlowLineNotices(lambda: agent)
    lines.update()
    agent.now += 30 * SECOND
    lines.update()
    (notice,) = lines.notices()
    assert (notice["text"], notice["since_seconds"]) == (
        "pi has a slow line (8 kbit/s): low-priority values are 12 s behind.",
        30,
    )
    assert build_overview(agent, [notice])["nodes"][0]["severity"] == "warn"
    agent.node.lines = {PI.key: LineStatus(1000)}
    lines.update()
    assert lines.notices() == []
