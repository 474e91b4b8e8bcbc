"""`compare` pairs every sweep that a release has stored with its repetition of today."""

import gzip
import json
import shutil

import pytest
from click.testing import CliRunner

from priomon_core import __version__
from priomon_results.comparison.corrections import VARYING_WAIT
from priomon_results.store import Store
from priomon_sim.cli.main import main
from priomon_sim.scenario.units import to_axis_value
from tests.released.archives import extract, snapshots

KINDS = ("results/sweep.db.gz", "replayed.tar.gz", "followed.tar.gz", "fleet.tar.gz")
FILES = sorted(file for kind in KINDS for file in snapshots().glob(f"*/{kind}"))


def unpack_sweep(file, folder):
    if file.name.endswith(".db.gz"):
        (folder / "old-sweep.db").write_bytes(gzip.decompress(file.read_bytes()))
    else:
        extract(file, folder)
    return next(each for each in sorted(folder.glob("*-sweep.db")) if "-lab-" not in each.name)


def repeat_today(old, new):
    """Copy a sweep with today's keys, corrected measures, and without the last of its points."""
    shutil.copy(old, new)
    with Store(new) as store, store.transaction() as connection:
        for number, parameters, axes in store.query("SELECT id, parameters, axes FROM point"):
            written = json.loads(parameters)
            today = {path: to_axis_value(path, written[path])[0] for path in json.loads(axes)}
            connection.execute(
                "UPDATE point SET axes = ? WHERE id = ?", [json.dumps(today), number]
            )
        [(count, last)] = store.query("SELECT count(DISTINCT axes), max(number) FROM point")
        last = last if count > 1 else None
        connection.execute("UPDATE point SET status = 'pending' WHERE number = ?", [last])
        connection.execute(
            "DELETE FROM point_value WHERE point IN (SELECT id FROM point WHERE number = ?)", [last]
        )
        connection.execute("UPDATE sweep SET code_version = ?", [__version__])
        for (measure,) in store.query("SELECT DISTINCT measure FROM point_value"):
            if VARYING_WAIT.rules_out(measure):
                update = "UPDATE point_value SET value = 3 * value + 1 WHERE measure = ?"
                connection.execute(update, [measure])
    return count


@pytest.mark.verify
@pytest.mark.essential
@pytest.mark.filterwarnings("error:.*is now called")
@pytest.mark.parametrize(
    "file", FILES, ids=lambda file: "-".join(file.relative_to(snapshots()).parts)
)
def test_points_are_paired_and_corrected_measures_do_not_decide(file, tmp_path):
    old, new = unpack_sweep(file, tmp_path), tmp_path / "new.db"
    points = repeat_today(old, new)

    result = CliRunner().invoke(main, ["compare", str(old), str(new), "--json"])

    assert result.exit_code == 0, result.output
    document = json.loads(result.stdout)
    left_out = int(points > 1)
    assert (document["points"], document["left_out"]) == (
        points - left_out,
        {"a": left_out, "b": 0},
    )
