"""A known recording, written in any layout and dialect, reads back equal or names its ambiguity."""

import gzip
from datetime import UTC, datetime
from random import Random

import pytest

from priomon_sim.inputs.trace import TraceError, read_trace
from priomon_sim.inputs.trace_columns import Columns

HOSTS = ("db", "mail", "web")
START, STEP = 1_773_360_000, 600  # 13 March 2026
TIMES = ("{seconds}", "{unix}", "{unix}000", "{date:%Y-%m-%dT%H:%M:%SZ}", "{date:%d/%m/%Y %H:%M}")
DIALECTS = [(",", "."), (", ", "."), *((each, mark) for each in [*";\t| ", "   "] for mark in ".,")]
# A file's name, and its columns. A host's name stands for its CPU.
LAYOUTS = {
    "bare pairs": ("{host}", ["cpu", "network"]),
    "bare": ("{host}", ["cpu"]),
    "bare with times": ("{host}", ["time", "cpu"]),
    "named": ("{host}", ["cpu", "network"]),
    "unknown name": ("{host}", ["value"]),
    "timed": ("{host}", ["time", "cpu"]),
    "long": ("all", ["time", "host", "cpu"]),
    "long without times": ("all", ["host", "cpu"]),
    "long with a clock": ("all", ["ts", "host", "value"]),
    "wide": ("all", ["time", *HOSTS]),
    "wide without times": ("all", [*HOSTS]),
    "wide with a clock": ("all", ["ts", *HOSTS]),
    "parts": ("{part}", ["time", "host", "cpu"]),
    "parts of hosts": ("{host}-{part}", ["time", "host", "cpu"]),
    "parts with a clock": ("{host}-{part}", ["ts", "host", "cpu"]),
    "sadf": ("{host}-{part}", ["# hostname", "interval", "timestamp", "CPU", "%user"]),
}


def write_recording(folder, layout, separator, mark, random):
    """Write files, and return each host's true values."""
    name, columns = LAYOUTS[layout]
    count, decimals = random.choice([4, 4, 12, 12, 210]), random.randrange(4)
    truth = {
        host: [round(random.uniform(1, 100), decimals) for _ in range(count)] for host in HOSTS
    }
    number = random.choice(["{:g}", f"{{:.{decimals}f}}"])
    time = random.choice(TIMES if separator.strip(" ") else TIMES[:-1])
    if "bare" in layout:  # which has only numbers
        time = random.choice(TIMES[:3])
    network = random.choice([range(100, 1000), range(5000)])
    is_newest_first = {"time", "ts"} & {*columns} and random.random() < 0.3
    files = {}
    for row in range(count)[:: -1 if is_newest_first else 1]:
        unix = START + row * STEP
        when = time.format(seconds=row * STEP, unix=unix, date=datetime.fromtimestamp(unix, UTC))
        cells = {host: number.format(truth[host][row]).replace(".", mark) for host in HOSTS}
        cells |= {"time": when, "ts": when, "timestamp": unix, "interval": STEP, "CPU": -1}
        for host in HOSTS[:1] if "wide" in layout else HOSTS:
            cells |= dict.fromkeys(["cpu", "value", "%user"], cells[host])
            cells |= {"host": host, "# hostname": host, "network": random.choice(network)}
            file = name.format(host=host, part="ba"[2 * row // count])
            lines = files.setdefault(file, [] if "bare" in layout else [separator.join(columns)])
            lines.append(separator.join(str(cells[column]) for column in columns))
    newline, encoding = (
        random.choice(["\n", "\r\n"]),
        random.choice(["utf-8-sig", "utf-16", "ascii"]),
    )
    suffix, pack = random.choice([(".csv", bytes), (".csv.gz", gzip.compress)])
    folder.mkdir()
    for file, lines in files.items():
        text = newline.join(lines) + newline * random.randrange(3)
        (folder / (file + suffix)).write_bytes(pack(text.encode(encoding)))
    return truth


def read(folder, layout, **options):
    column = {"bare pairs": "column1", "bare with times": "column2"}.get(layout)
    time = "column1" if layout == "bare with times" else "time_s"
    metrics = {"cpu": column and Columns(columns=(column,))}
    trace = read_trace(folder, metrics, time=time, needs_times=False, **options)
    return dict(
        zip(trace.nodes, (rows[:, 0].tolist() for rows in trace.series), strict=True)
    ), trace


def check(folder, layout, separator, truth):
    """Return whether the recording was clear. If not, the setting in its message must settle it."""
    try:
        values, trace = read(folder, layout)
        doubt = " ".join(trace.warnings)
    except TraceError as error:
        doubt = str(error)
    if not doubt:
        assert values == truth
        return True
    if "workload.separator" in doubt:
        setting = "none" if layout == "bare" else {",": "comma", " ": "space"}[separator[0]]
        assert f"separator: {setting}" in doubt
        try:
            assert read(folder, layout, separator=setting)[0] == truth
            return False
        except TraceError as error:
            doubt = str(error)
    assert "cannot tell a decimal mark" in doubt
    assert any(value != round(value, 2) for value in truth["db"])
    return False


@pytest.mark.parametrize("layout", LAYOUTS)
def test_recording_reads_back(tmp_path, layout):
    clear = []
    for index, (separator, mark) in enumerate(DIALECTS):
        folder, separator = tmp_path / str(index), ";" if layout == "sadf" else separator
        truth = write_recording(folder, layout, separator, mark, Random(f"{layout} {index}"))
        clear.append(check(folder, layout, separator, truth))
    assert sum(clear) > len(clear) / 2
