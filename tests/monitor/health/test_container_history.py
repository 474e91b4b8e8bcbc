"""The week of history that a machine keeps of its containers."""

import asyncio

import pytest

from priomon_monitor.health.container_history import (
    DAY_SECONDS,
    FOLDER_NAME,
    ContainerHistory,
    Point,
)
from tests.support.fake_host import container
from tests.support.programs import HEALTH, Cluster

START = 20_000 * DAY_SECONDS


def record(history, *checks):
    """Record (seconds since START, CPU of the container web), where None means stopped."""

    async def record_all():
        for seconds, cpu in checks:
            sample = Point(0) if cpu is None else Point(100, cpu, cpu, 1000, 1000)
            await history.record({"web": sample}, START + seconds)

    asyncio.run(record_all())


def read(history, seconds, until):
    return list(asyncio.run(history.read("web", seconds, START + until)).values())


def test_history_keeps_means_peaks_and_gaps_across_a_restart(tmp_path):
    record(ContainerHistory(tmp_path), (0, 2), (60, 40), (120, None), (600, None), (900, 1))
    assert read(ContainerHistory(tmp_path), 900, until=899) == [
        Point(67, 21, 40, 1000, 1000),
        Point(),
        Point(0),
    ]


def test_step_that_a_restart_divides_keeps_both_parts(tmp_path):
    for checks in ([(0, 40)], [(60, 2)]):
        history = ContainerHistory(tmp_path)
        record(history, *checks)
        asyncio.run(history.save(START + 100))
    assert read(ContainerHistory(tmp_path), 300, until=299) == [Point(100, 21, 40, 1000, 1000)]


def test_stopping_agent_saves_the_current_step():
    with Cluster(HEALTH, history="10 MB") as cluster:
        cluster["n0"].hardware.report(container("web"))
        cluster.start("n0")
        cluster.wait(15)
        now = cluster["n0"].agent.unix_time()
        cluster.stop("n0")
        history = ContainerHistory(cluster["n0"].state_dir / FOLDER_NAME)
        points = cluster["n0"].run(history.read("web", 600, now))
        assert [each.running_percent for each in points.values() if each.running_percent] == [100]


def test_week_is_complete_and_older_days_are_deleted(tmp_path):
    history = ContainerHistory(tmp_path)
    record(history, *((day * DAY_SECONDS, day) for day in range(11)))
    points = read(history, 7 * DAY_SECONDS, until=10 * DAY_SECONDS)
    assert len(points) == 336
    assert [each.max_cpu_percent for each in points if each.running_percent] == [*range(4, 11)]
    assert len(list(tmp_path.iterdir())) == 9


@pytest.mark.parametrize("error", [365 * DAY_SECONDS, -START])
def test_wrong_clock_deletes_nothing_of_the_week(tmp_path, error):
    now = 20 * DAY_SECONDS
    record(ContainerHistory(tmp_path), *((hour * 3600, 1) for hour in range(0, 500, 6)))
    week = read(ContainerHistory(tmp_path), 7 * DAY_SECONDS, until=now)
    record(ContainerHistory(tmp_path), (error, 1), (error + 300, 1), (error + 600, 1))
    assert read(ContainerHistory(tmp_path), 7 * DAY_SECONDS, until=now) == week


def test_file_without_a_version_is_continued_and_a_later_one_is_left_alone(tmp_path):
    history = ContainerHistory(tmp_path)
    record(history, (0, 1), (300, 2))
    (file,) = tmp_path.iterdir()
    assert file.read_text().startswith('{"version": 1}\n')
    file.write_text(f'\n[{START},{{"my-web":[100,5,5,1,1],"web":[100,7,7,1,1]}}]')
    record(history, (600, 3))
    assert [each.cpu_percent for each in read(history, 600, until=300)] == [7, 2]

    file.write_text('{"version": 2}')
    record(history, (900, 4))
    assert (file.read_text(), "later release" in history.failure) == ('{"version": 2}', True)
    with pytest.raises(OSError, match="later release"):
        read(history, 600, until=300)


def test_incomplete_line_costs_only_its_own_step(tmp_path):
    history = ContainerHistory(tmp_path)
    record(history, (0, 1), (300, 2), (600, 3))
    (file,) = tmp_path.iterdir()
    file.write_bytes(file.read_bytes()[:-9])
    record(history, (900, 4))
    assert [each.cpu_percent for each in read(history, 1200, until=900)] == [1, None, 3, 4]


def test_steps_that_cannot_be_saved_are_reported_and_saved_later(tmp_path):
    folder = tmp_path / "containers"
    folder.touch()
    history = ContainerHistory(folder)
    record(history, (0, 1), (300, 2))
    assert history.failure
    folder.unlink()
    record(history, (600, 3))
    assert history.failure is None
    assert [each.cpu_percent for each in read(ContainerHistory(folder), 600, until=300)] == [1, 2]
