import pytest

from priomon_results.measure.purposes import MAX_LOGGED_PROBES, PurposeLog


@pytest.mark.parametrize("probes", [1, 255, 256, 257, 1_000, 5_001])
def test_log_keeps_evenly_spaced_probes_and_the_last(probes):
    log = PurposeLog()
    for second in range(1, probes + 1):
        log.add(second * 10**9, {(1, "repair"): (0, 7 * second, 0)})
    rows = [*log.rows(["office", "shops"])]
    assert all(row == (row[0], "shops", "repair", 7 * row[0]) for row in rows)
    *times, last = (row[0] for row in rows)
    assert last == probes
    assert min(probes, MAX_LOGGED_PROBES // 2) <= len(rows) <= MAX_LOGGED_PROBES
    assert times == [times[0] * (step + 1) for step in range(len(times))]
