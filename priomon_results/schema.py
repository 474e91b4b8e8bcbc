"""Defines the tables of the store: one row in `run` per run, and the tables that refer to it.

A run is keyed by (mode, scenario hash, seed, code version). The key is unique only among *complete*
runs. A repeated run is stored next to the earlier one until it completes, so interrupting it loses
nothing.

Traffic counters are cumulative since the start of the run. Times are in seconds of virtual time, or
of real time in a live run. `NULL` (NaN in the arrays that the store returns) means that there was
nothing to measure.
"""

# SQLite stores the text of released migrations, so they are never reformatted.
# ruff: noqa: E501, RUF100

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from numpy.typing import NDArray

APPLICATION_ID = 0x50724D6E  # "PrMn": identifies a PrioMon store

Status = Literal["running", "complete", "interrupted", "failed"]
type Rows = dict[str, NDArray[Any]]


def _has_saving(summary: str) -> str:
    """Return the SQL for `caveats.allows_saving`. It is part of schema 11, so never edit it."""
    return f"""(json_extract({summary}, '$.bottleneck.saturated') IS NOT 1
        AND (json_extract({summary}, '$.spreads_metrics') IS 0
            OR coalesce(json_extract({summary}, '$.coverage_final'), 1) >= 0.5
            AND (json_type({summary}, '$.delivery.p50') IS NOT 'null' OR json_extract({summary}, '$.delivery.count') = 0)))"""


# One entry per schema version, with the statements that upgrade from the previous version. Never
# edit an entry that has been released.
MIGRATIONS: tuple[tuple[str, ...], ...] = (
    (
        """CREATE TABLE run (
            id INTEGER PRIMARY KEY,
            mode TEXT NOT NULL CHECK (mode IN ('sim', 'live')),
            scenario TEXT NOT NULL, scenario_hash TEXT NOT NULL, seed INTEGER NOT NULL, code_version TEXT NOT NULL,
            strategy TEXT NOT NULL, nodes INTEGER NOT NULL,
            parameters TEXT NOT NULL, machine TEXT NOT NULL, notes TEXT NOT NULL,
            started TEXT NOT NULL, wall_seconds REAL, virtual_seconds REAL,
            status TEXT NOT NULL CHECK (status IN ('running', 'complete', 'interrupted', 'failed')),
            trace_hash TEXT NOT NULL DEFAULT '', summary TEXT NOT NULL DEFAULT '{}')""",
        "CREATE UNIQUE INDEX run_key ON run (mode, scenario_hash, seed, code_version) WHERE status = 'complete'",
        """CREATE TABLE sample (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            t REAL NOT NULL, coverage REAL, live INTEGER NOT NULL,
            bytes_sent INTEGER NOT NULL, datagrams_sent INTEGER NOT NULL, messages_sent INTEGER NOT NULL,
            published INTEGER NOT NULL, delivered INTEGER NOT NULL,
            lag_p50 REAL, lag_p99 REAL, lag_max REAL, age_p50 REAL, age_p99 REAL,
            PRIMARY KEY (run, t)) WITHOUT ROWID""",
        """CREATE TABLE node_sample (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            t REAL NOT NULL, node INTEGER NOT NULL,
            bytes_sent INTEGER NOT NULL, datagrams_sent INTEGER NOT NULL, bytes_received INTEGER NOT NULL, known INTEGER NOT NULL,
            PRIMARY KEY (run, t, node)) WITHOUT ROWID""",
        """CREATE TABLE metric_sample (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            t REAL NOT NULL, metric TEXT NOT NULL, published INTEGER NOT NULL, filtered INTEGER NOT NULL,
            error_p50 REAL, error_p99 REAL, error_max REAL,
            PRIMARY KEY (run, t, metric)) WITHOUT ROWID""",
        """CREATE TABLE metric_count (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            node INTEGER NOT NULL, metric TEXT NOT NULL, published INTEGER NOT NULL, filtered INTEGER NOT NULL,
            PRIMARY KEY (run, node, metric)) WITHOUT ROWID""",
        """CREATE TABLE update_spread (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            origin INTEGER NOT NULL, version INTEGER NOT NULL, published_t REAL NOT NULL, t50 REAL, t99 REAL, t100 REAL,
            PRIMARY KEY (run, origin, version)) WITHOUT ROWID""",
        """CREATE TABLE distribution (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            measure TEXT NOT NULL CHECK (measure IN ('lag', 'age', 'error', 'error_in_bounds', 'settled_error', 'spread')),
            metric TEXT NOT NULL, low REAL NOT NULL, high REAL NOT NULL, count INTEGER NOT NULL,
            PRIMARY KEY (run, measure, metric, low, high)) WITHOUT ROWID""",
        """CREATE TABLE node (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            node INTEGER NOT NULL, name TEXT NOT NULL, x REAL NOT NULL, y REAL NOT NULL, reached_t REAL,
            PRIMARY KEY (run, node)) WITHOUT ROWID""",
        """CREATE TABLE edge (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            a INTEGER NOT NULL, b INTEGER NOT NULL,
            PRIMARY KEY (run, a, b)) WITHOUT ROWID""",
    ),
    (
        # A sweep is keyed by its base scenario, the settings that vary, and the code version. A
        # point keeps its row when the plan changes. `number` is its position in the latest plan, or
        # NULL if that plan no longer includes it.
        """CREATE TABLE sweep (
            id INTEGER PRIMARY KEY,
            scenario TEXT NOT NULL, scenario_hash TEXT NOT NULL, paths TEXT NOT NULL, code_version TEXT NOT NULL,
            units TEXT NOT NULL, parameters TEXT NOT NULL, machine TEXT NOT NULL, started TEXT NOT NULL,
            UNIQUE (scenario_hash, paths, code_version))""",
        """CREATE TABLE point (
            id INTEGER PRIMARY KEY,
            sweep INTEGER NOT NULL REFERENCES sweep ON DELETE CASCADE,
            number INTEGER, is_baseline INTEGER NOT NULL, baseline INTEGER,
            parameters TEXT NOT NULL, axes TEXT NOT NULL, seed INTEGER NOT NULL,
            status TEXT NOT NULL DEFAULT 'pending' CHECK (status IN ('pending', 'complete', 'failed')),
            error TEXT NOT NULL DEFAULT '', wall_seconds REAL, summary TEXT NOT NULL DEFAULT '{}',
            UNIQUE (sweep, parameters, seed))""",
        "CREATE INDEX point_number ON point (sweep, number, seed)",
        "CREATE TABLE measure (name TEXT PRIMARY KEY, unit TEXT NOT NULL) WITHOUT ROWID",
        """CREATE TABLE point_value (
            point INTEGER NOT NULL REFERENCES point ON DELETE CASCADE, measure TEXT NOT NULL, value REAL,
            PRIMARY KEY (point, measure)) WITHOUT ROWID""",
        """CREATE VIEW point_measure AS
            SELECT p.sweep, p.number, p.is_baseline, p.axes, p.seed, v.measure, v.value
            FROM point AS p JOIN point_value AS v ON v.point = p.id
            WHERE p.number IS NOT NULL AND p.status = 'complete'
            UNION ALL
            SELECT p.sweep, p.number, p.is_baseline, p.axes, p.seed, 'saving', CASE WHEN v.value > 0 THEN b.value / v.value END
            FROM point AS p JOIN point_value AS v ON v.point = p.id AND v.measure = 'bytes per node'
            JOIN point AS q ON q.sweep = p.sweep AND q.number = p.baseline AND q.seed = p.seed
            JOIN point_value AS b ON b.point = q.id AND b.measure = 'bytes per node'
            WHERE p.number IS NOT NULL AND p.status = 'complete' AND q.status = 'complete'""",
        # Quartiles over the seeds, by linear interpolation: w1 to w3 are each value's weights. NULL
        # ("never") sorts last, and makes any quartile that depends on it NULL.
        """CREATE VIEW point_table AS
            WITH placed AS (
                SELECT *, row_number() OVER (PARTITION BY sweep, number, measure ORDER BY value IS NULL, value) - 1.0 AS place,
                    count(*) OVER (PARTITION BY sweep, number, measure) - 1 AS last
                FROM point_measure),
            weighed AS (
                SELECT *, max(0, 1 - abs(place - 0.25 * last)) AS w1, max(0, 1 - abs(place - 0.5 * last)) AS w2,
                    max(0, 1 - abs(place - 0.75 * last)) AS w3
                FROM placed)
            SELECT sweep, number, is_baseline, axes, measure, coalesce(unit, '') AS unit, count(*) AS seeds,
                CASE WHEN max(w1 > 0 AND value IS NULL) THEN NULL ELSE sum(w1 * value) END AS low,
                CASE WHEN max(w2 > 0 AND value IS NULL) THEN NULL ELSE sum(w2 * value) END AS median,
                CASE WHEN max(w3 > 0 AND value IS NULL) THEN NULL ELSE sum(w3 * value) END AS high
            FROM weighed LEFT JOIN measure ON name = measure
            GROUP BY sweep, number, measure""",
    ),
    (
        # Nodes are numbered as in `node`. The times in `detection` are seconds after `t`. `low`,
        # `median` and `high` describe how many nodes each live node considers alive.
        """CREATE TABLE fault (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            number INTEGER NOT NULL, t REAL NOT NULL, until REAL, kind TEXT NOT NULL, who TEXT NOT NULL,
            PRIMARY KEY (run, number)) WITHOUT ROWID""",
        """CREATE TABLE detection (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            number INTEGER NOT NULL, t REAL NOT NULL, node INTEGER NOT NULL, kind TEXT NOT NULL CHECK (kind IN ('crash', 'leave')),
            audience INTEGER NOT NULL, missed INTEGER NOT NULL, suspected REAL, first REAL, t50 REAL, t99 REAL, t100 REAL,
            PRIMARY KEY (run, number)) WITHOUT ROWID""",
        """CREATE TABLE false_positive (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            number INTEGER NOT NULL, t REAL NOT NULL, kind TEXT NOT NULL CHECK (kind IN ('suspicion', 'death')),
            observer INTEGER NOT NULL, subject INTEGER NOT NULL, circumstances TEXT NOT NULL,
            PRIMARY KEY (run, number)) WITHOUT ROWID""",
        """CREATE TABLE belief (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            t REAL NOT NULL, low INTEGER NOT NULL, median REAL NOT NULL, high INTEGER NOT NULL,
            PRIMARY KEY (run, t)) WITHOUT ROWID""",
    ),
    (
        # Quorum reads, by start time. `ok` and `partial` are 0 or 1. `behind` counts the versions
        # published after the returned one. Without an answer, `latency`, `age` and `behind` are
        # NULL.
        """CREATE TABLE query (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            number INTEGER NOT NULL, t REAL NOT NULL, node INTEGER NOT NULL, target INTEGER NOT NULL, level TEXT NOT NULL,
            ok INTEGER NOT NULL, partial INTEGER NOT NULL, latency REAL, messages INTEGER NOT NULL, age REAL, behind REAL,
            PRIMARY KEY (run, number)) WITHOUT ROWID""",
    ),
    (
        # Whether an update crossed an alarm threshold, and each node's mean lag.
        "ALTER TABLE update_spread ADD COLUMN alarm INTEGER",
        "ALTER TABLE node_sample ADD COLUMN lag REAL",
    ),
    (
        # The result of `Recorder.finish`, for the player.
        "CREATE TABLE recording (run INTEGER PRIMARY KEY REFERENCES run ON DELETE CASCADE, data BLOB NOT NULL)",
    ),
    (
        # Schema 4 did not record alarm crossings, and had other names for two measures.
        "UPDATE update_spread SET alarm = 0 WHERE alarm IS NULL",
        "UPDATE OR REPLACE point_value SET measure = 'every update once' WHERE measure = 'lower bound'",
        "UPDATE OR REPLACE point_value SET measure = 'bytes over every update once' WHERE measure = 'bytes over the lower bound'",
        "UPDATE OR REPLACE measure SET name = 'every update once' WHERE name = 'lower bound'",
        "UPDATE OR REPLACE measure SET name = 'bytes over every update once' WHERE name = 'bytes over the lower bound'",
    ),
    (
        # Custom measures that user code recorded between the previous measurement and `t`.
        """CREATE TABLE custom_sample (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            t REAL NOT NULL, measure TEXT NOT NULL, count INTEGER NOT NULL, total REAL NOT NULL, min REAL NOT NULL, max REAL NOT NULL,
            PRIMARY KEY (run, t, measure)) WITHOUT ROWID""",
        # The views in VIEWS.
        """CREATE VIEW runs AS
            SELECT id AS run, scenario, mode, seed, nodes, strategy, status, virtual_seconds AS duration_seconds,
                json_extract(summary, '$.convergence_seconds') AS convergence_seconds,
                json_extract(summary, '$.coverage_final') AS coverage,
                json_extract(summary, '$.lag_seconds.p50') AS lag_p50_seconds,
                json_extract(summary, '$.lag_seconds.p99') AS lag_p99_seconds,
                json_extract(summary, '$.bytes_per_node_per_second') AS bytes_per_node_per_second
            FROM run""",
        """CREATE VIEW node_timeline AS
            SELECT s.run, s.t, s.node, n.name, s.known AS nodes_known, s.lag AS lag_seconds, s.bytes_sent, s.bytes_received
            FROM node_sample AS s JOIN node AS n USING (run, node)""",
        """CREATE VIEW node_totals AS
            SELECT run, node, name,
                (SELECT count(*) FROM edge AS e WHERE e.run = s.run AND s.node IN (e.a, e.b)) AS edges,
                max(bytes_sent) AS bytes_sent, max(bytes_received) AS bytes_received,
                avg(lag_seconds) AS mean_lag_seconds, max(lag_seconds) AS max_lag_seconds
            FROM node_timeline AS s GROUP BY run, node""",
        """CREATE VIEW updates AS
            SELECT u.run, n.name AS origin, u.version, u.published_t AS t, u.alarm,
                u.t50 AS seconds_to_half, u.t99 AS seconds_to_99_percent, u.t100 AS seconds_to_all
            FROM update_spread AS u JOIN node AS n ON (n.run, n.node) = (u.run, u.origin)""",
        """CREATE VIEW failures AS
            SELECT d.run, d.t, n.name, d.kind,
                d.suspected AS seconds_to_suspicion, d.first AS seconds_to_first_detection, d.t100 AS seconds_to_all
            FROM detection AS d JOIN node AS n USING (run, node)""",
    ),
    (
        """CREATE TABLE custom_distribution (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            measure TEXT NOT NULL, value REAL NOT NULL, count INTEGER NOT NULL,
            PRIMARY KEY (run, measure, value)) WITHOUT ROWID""",
        # A `MeasureCurve` of a sweep's run. `pairs` is a JSON array of [x, y], which the two views
        # expand. A row for each pair would multiply the rows that a sweep writes.
        """CREATE TABLE point_curve (
            point INTEGER NOT NULL REFERENCES point ON DELETE CASCADE,
            kind TEXT NOT NULL, measure TEXT NOT NULL, unit TEXT NOT NULL, pairs TEXT NOT NULL,
            PRIMARY KEY (point, kind, measure))""",
        """CREATE VIEW point_series AS
            SELECT p.sweep, p.number, p.is_baseline, p.axes, p.seed, c.measure, c.unit,
                json_extract(pair.value, '$[0]') AS t, json_extract(pair.value, '$[1]') AS value
            FROM point AS p JOIN point_curve AS c ON c.point = p.id, json_each(c.pairs) AS pair
            WHERE p.number IS NOT NULL AND c.kind != 'distribution'""",
        """CREATE VIEW point_distribution AS
            SELECT p.sweep, p.number, p.is_baseline, p.axes, p.seed, c.measure, c.unit,
                json_extract(pair.value, '$[0]') AS value, json_extract(pair.value, '$[1]') AS count
            FROM point AS p JOIN point_curve AS c ON c.point = p.id, json_each(c.pairs) AS pair
            WHERE p.number IS NOT NULL AND c.kind = 'distribution'""",
        # The custom measures of a sweep. `fallback` is the value of a run that did not record the
        # measure: 0 for a counter, and otherwise NULL ("never").
        """CREATE TABLE sweep_measure (
            sweep INTEGER NOT NULL REFERENCES sweep ON DELETE CASCADE, measure TEXT NOT NULL, fallback REAL,
            PRIMARY KEY (sweep, measure)) WITHOUT ROWID""",
        """INSERT OR IGNORE INTO sweep_measure
            WITH part (kind, suffix, fallback) AS (
                VALUES ('counter', '', 0), ('value', ' mean', NULL), ('value', ' min', NULL), ('value', ' max', NULL))
            SELECT sweep, custom.key || suffix, fallback
            FROM point, json_each(summary, '$.custom_measures') AS custom
            JOIN part ON kind = json_extract(custom.value, '$.kind')""",
        # Every run now has every custom measure, and a run on a saturated line has no saving.
        "DROP VIEW point_measure",
        """CREATE VIEW point_measure AS
            SELECT p.sweep, p.number, p.is_baseline, p.axes, p.seed, v.measure, v.value
            FROM point AS p JOIN point_value AS v ON v.point = p.id
            WHERE p.number IS NOT NULL AND p.status = 'complete'
            UNION ALL
            SELECT p.sweep, p.number, p.is_baseline, p.axes, p.seed, m.measure, m.fallback
            FROM point AS p JOIN sweep_measure AS m USING (sweep)
            WHERE p.number IS NOT NULL AND p.status = 'complete'
                AND NOT EXISTS (SELECT 1 FROM point_value AS v WHERE (v.point, v.measure) = (p.id, m.measure))
            UNION ALL
            SELECT p.sweep, p.number, p.is_baseline, p.axes, p.seed, 'saving', CASE WHEN v.value > 0 THEN b.value / v.value END
            FROM point AS p JOIN point_value AS v ON v.point = p.id AND v.measure = 'bytes per node'
            JOIN point AS q ON q.sweep = p.sweep AND q.number = p.baseline AND q.seed = p.seed
            JOIN point_value AS b ON b.point = q.id AND b.measure = 'bytes per node'
            WHERE p.number IS NOT NULL AND p.status = 'complete' AND q.status = 'complete'
                AND json_extract(p.summary, '$.bottleneck.saturated') IS NOT 1""",
    ),
    (
        # `t` is the time of the true crossing, and `t99` the seconds after it.
        """CREATE TABLE alarm (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            number INTEGER NOT NULL, t REAL NOT NULL, node INTEGER NOT NULL, metric TEXT NOT NULL,
            outcome TEXT NOT NULL, t99 REAL,
            PRIMARY KEY (run, number)) WITHOUT ROWID""",
        """CREATE TABLE true_error (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            measure TEXT NOT NULL, metric TEXT NOT NULL, low REAL NOT NULL, high REAL NOT NULL, count INTEGER NOT NULL,
            PRIMARY KEY (run, measure, metric, low, high)) WITHOUT ROWID""",
        # The list in measure/headlines.py, with the same names and units.
        """CREATE VIEW headlines AS
            WITH of_run (position, measure, unit, factor, path) AS (
                VALUES (1, 'convergence time', 's', 1, '$.convergence_seconds'),
                    (2, 'delivery rate', '%', 100, '$.delivery.rate'),
                    (4, 'alarm reaction time', 's', 1, '$.truth.alarms.reaction_seconds.p50'),
                    (5, 'alarm accuracy', '%', 100, '$.truth.alarms.in_time'),
                    (6, 'traffic', 'B/s', 1, '$.bytes_per_node_per_second'),
                    (8, 'detection time', 's', 1, '$.detection.seconds.t99.p50')),
            of_metric (measure, unit, factor, path) AS (
                VALUES ('reaction time', 's', 1, '$.reaction_seconds.p50'), ('accuracy', '%', 100, '$.accuracy')),
            figure (run, position, measure, priority, value, unit, missed_percent) AS (
                SELECT id, position, measure, NULL, factor * json_extract(summary, path), unit,
                    CASE measure WHEN 'alarm reaction time' THEN 100.0 * json_extract(summary, '$.truth.alarms.missed') / json_extract(summary, '$.truth.alarms.count') END
                FROM run, of_run
                WHERE (json_type(summary, path) IS NOT NULL OR measure = 'detection time' AND json_extract(summary, '$.detection.crashes'))
                    AND NOT (measure = 'convergence time' AND json_extract(summary, '$.start') IS 'known')
                UNION ALL
                SELECT run.id, 3, m.key || ': ' || measure, json_extract(m.value, '$.priority'),
                    factor * json_extract(m.value, of_metric.path), unit,
                    CASE measure WHEN 'reaction time' THEN 100.0 * json_extract(m.value, '$.missed') / json_extract(m.value, '$.changes') END
                FROM run, json_each(summary, '$.truth.metrics') AS m, of_metric
                UNION ALL
                SELECT id, 7, 'bandwidth saving', NULL,
                    1.0 * json_extract(summary, '$.prototype_bytes_per_node_per_second') / json_extract(summary, '$.bytes_per_node_per_second'), 'times', NULL
                FROM run WHERE json_extract(summary, '$.prototype_bytes_per_node_per_second')
                    AND json_extract(summary, '$.bottleneck.saturated') IS NOT 1)
            SELECT figure.run, measure, priority, value, unit, missed_percent FROM figure JOIN run ON id = figure.run
            WHERE measure = 'traffic' OR json_extract(summary, '$.spreads_metrics') IS NOT 0
            ORDER BY figure.run, position, measure""",
        """CREATE VIEW changed_settings AS
            WITH leaf AS (
                SELECT run.id AS run, replace(substr(fullkey, 3), '"', '') AS setting, atom AS value
                FROM run, json_tree(parameters) WHERE atom IS NOT NULL)
            SELECT * FROM leaf WHERE setting IN (
                SELECT setting FROM leaf GROUP BY setting, value HAVING count(*) < (SELECT count(*) FROM run))""",
    ),
    (
        # The hashes of the input files and of the user's classes. They are unknown for older rows.
        "ALTER TABLE run ADD COLUMN inputs TEXT NOT NULL DEFAULT '{}'",
        "ALTER TABLE sweep ADD COLUMN inputs TEXT NOT NULL DEFAULT '{}'",
        # The measures that a run has no value for because it had nothing to time. `counted` repeats
        # the catalog's `count_key`s for the runs that are already stored.
        """CREATE TABLE point_unchanged (
            point INTEGER NOT NULL REFERENCES point ON DELETE CASCADE, measure TEXT NOT NULL,
            PRIMARY KEY (point, measure)) WITHOUT ROWID""",
        """INSERT OR IGNORE INTO point_unchanged
            WITH of_run (name, path) AS (
                VALUES ('reaction time', '$.truth.reaction_seconds.count'),
                    ('alarm reaction time', '$.truth.alarms.reaction_seconds.count'), ('alarm accuracy', '$.truth.alarms.count'),
                    ('delivery rate', '$.delivery.count'), ('latency', '$.delivery.count'),
                    ('crash suspected', '$.detection.crashes'), ('first holds it dead', '$.detection.crashes'),
                    ('99 % hold it dead', '$.detection.crashes'), ('all hold it dead', '$.detection.crashes')),
            of_part (parts, name, path) AS (
                VALUES ('$.truth.metrics', ': reaction time', '$.reaction_seconds.count'),
                    ('$.priorities', ' reaction time', '$.reaction_seconds.count'),
                    ('$.delivery.by_priority', ' delivery rate', '$.count'), ('$.delivery.by_priority', ' latency', '$.count')),
            counted (id, name, count) AS (
                SELECT id, name, json_extract(summary, path) FROM point, of_run
                UNION ALL
                SELECT point.id, part.key || name, json_extract(part.value, of_part.path)
                FROM point, of_part, json_each(summary, parts) AS part WHERE part.type = 'object')
            SELECT point, measure FROM counted JOIN point_value ON point = id AND measure IN (name, name || ' p50', name || ' p99')
            WHERE count = 0 AND value IS NULL""",
        # Such runs no longer rank as "never". They are left out, unless a point has no others.
        "DROP VIEW point_table",
        """CREATE VIEW point_table AS
            WITH marked AS (
                SELECT *, value IS NULL AND EXISTS (
                    SELECT 1 FROM point AS p JOIN point_unchanged AS u ON u.point = p.id
                    WHERE (p.sweep, p.number, p.seed, u.measure) = (m.sweep, m.number, m.seed, m.measure)) AS is_unchanged
                FROM point_measure AS m),
            placed AS (
                SELECT *, row_number() OVER (PARTITION BY sweep, number, measure ORDER BY is_unchanged, value IS NULL, value) - 1.0 AS place,
                    sum(NOT is_unchanged) OVER (PARTITION BY sweep, number, measure) - 1 AS last
                FROM marked),
            weighed AS (
                SELECT *, max(0, 1 - abs(place - 0.25 * last)) AS w1, max(0, 1 - abs(place - 0.5 * last)) AS w2,
                    max(0, 1 - abs(place - 0.75 * last)) AS w3
                FROM placed WHERE NOT is_unchanged OR last < 0)
            SELECT sweep, number, is_baseline, axes, measure, coalesce(unit, '') AS unit, count(*) AS seeds,
                CASE WHEN max(w1 > 0 AND value IS NULL) THEN NULL ELSE sum(w1 * value) END AS low,
                CASE WHEN max(w2 > 0 AND value IS NULL) THEN NULL ELSE sum(w2 * value) END AS median,
                CASE WHEN max(w3 > 0 AND value IS NULL) THEN NULL ELSE sum(w3 * value) END AS high,
                min(is_unchanged) AS lacks_changes
            FROM weighed LEFT JOIN measure ON name = measure
            GROUP BY sweep, number, measure""",
        # A run in which most updates never arrive has no saving.
        "DROP VIEW point_measure",
        f"""CREATE VIEW point_measure AS
            SELECT p.sweep, p.number, p.is_baseline, p.axes, p.seed, v.measure, v.value
            FROM point AS p JOIN point_value AS v ON v.point = p.id
            WHERE p.number IS NOT NULL AND p.status = 'complete'
                AND (v.measure != 'saving over the prototype' OR {_has_saving("p.summary")})
            UNION ALL
            SELECT p.sweep, p.number, p.is_baseline, p.axes, p.seed, m.measure, m.fallback
            FROM point AS p JOIN sweep_measure AS m USING (sweep)
            WHERE p.number IS NOT NULL AND p.status = 'complete'
                AND NOT EXISTS (SELECT 1 FROM point_value AS v WHERE (v.point, v.measure) = (p.id, m.measure))
            UNION ALL
            SELECT p.sweep, p.number, p.is_baseline, p.axes, p.seed, 'saving', CASE WHEN v.value > 0 THEN b.value / v.value END
            FROM point AS p JOIN point_value AS v ON v.point = p.id AND v.measure = 'bytes per node'
            JOIN point AS q ON q.sweep = p.sweep AND q.number = p.baseline AND q.seed = p.seed
            JOIN point_value AS b ON b.point = q.id AND b.measure = 'bytes per node'
            WHERE p.number IS NOT NULL AND p.status = 'complete' AND q.status = 'complete'
                AND {_has_saving("p.summary")}""",
        # The same, and there are more headlines. Runs before 0.7.0 have those against the samples.
        "DROP VIEW headlines",
        f"""CREATE VIEW headlines AS
            WITH of_run (position, measure, unit, factor, path) AS (
                VALUES (1, 'convergence time', 's', 1, '$.convergence_seconds'),
                    (2, 'delivery rate', '%', 100, '$.delivery.rate'),
                    (4, 'alarm reaction time', 's', 1, '$.truth.alarms.reaction_seconds.p50'),
                    (5, 'alarm accuracy', '%', 100, '$.truth.alarms.in_time'),
                    (6, 'traffic', 'B/s', 1, '$.bytes_per_node_per_second'),
                    (8, 'detection time', 's', 1, '$.detection.seconds.t99.p50'),
                    (9, 'query success', '%', 100, '$.queries.success'),
                    (10, 'data budget used max', '%', 1, '$.budget_used.max')),
            of_metric (measure, unit, factor, path) AS (
                VALUES ('reaction time', 's', 1, '$.reaction_seconds.p50'), ('accuracy', '%', 100, '$.accuracy')),
            figure (run, position, measure, priority, value, unit, missed_percent) AS (
                SELECT id, position, measure, NULL, factor * json_extract(summary, path), unit,
                    CASE measure WHEN 'alarm reaction time' THEN 100.0 * json_extract(summary, '$.truth.alarms.missed') / json_extract(summary, '$.truth.alarms.count') END
                FROM run, of_run
                WHERE (json_type(summary, path) IS NOT NULL OR measure = 'detection time' AND json_extract(summary, '$.detection.crashes'))
                    AND NOT (measure = 'convergence time' AND json_extract(summary, '$.start') IS 'known')
                UNION ALL
                SELECT run.id, 3, m.key || ': ' || measure, json_extract(m.value, '$.priority'),
                    factor * json_extract(m.value, of_metric.path), unit,
                    CASE measure WHEN 'reaction time' THEN 100.0 * json_extract(m.value, '$.missed') / json_extract(m.value, '$.changes') END
                FROM run, json_each(summary, '$.truth.metrics') AS m, of_metric
                UNION ALL
                SELECT run.id, 3, p.key || ' reaction to a sample', NULL, json_extract(p.value, '$.reaction_seconds.p50'), 's', NULL
                FROM run, json_each(summary, '$.priorities') AS p
                WHERE json_type(summary, '$.truth') IS NULL AND json_extract(p.value, '$.reaction_seconds.count')
                UNION ALL
                SELECT id, 5, 'accuracy against the samples', NULL, 100 * json_extract(summary, '$.within_bound.share'), '%', NULL
                FROM run WHERE json_type(summary, '$.truth') IS NULL AND json_type(summary, '$.within_bound') = 'object'
                UNION ALL
                SELECT id, 7, 'bandwidth saving', NULL,
                    1.0 * json_extract(summary, '$.prototype_bytes_per_node_per_second') / json_extract(summary, '$.bytes_per_node_per_second'), 'times', NULL
                FROM run WHERE json_extract(summary, '$.prototype_bytes_per_node_per_second')
                    AND {_has_saving("summary")})
            SELECT figure.run, measure, priority, value, unit, missed_percent FROM figure JOIN run ON id = figure.run
            WHERE measure = 'traffic' OR json_extract(summary, '$.spreads_metrics') IS NOT 0
            ORDER BY figure.run, position, measure""",
    ),
)
# Schema 12 adds two headlines to the view of schema 11, and the recovery to the stored sweeps.
MIGRATIONS += (
    (
        "DROP VIEW headlines",
        MIGRATIONS[10][-1].replace(
            "(9, 'query success'",
            """(8.1, 'recovery', 's', 1, '$.recovery.seconds'),
                    (8.2, 'agreement time', 's', 1, '$.agreement.seconds'),
                    (9, 'query success'""",
        ),
        """INSERT OR IGNORE INTO point_value
            SELECT id, 'recovery', json_extract(summary, '$.recovery.seconds') FROM point
            WHERE json_type(summary, '$.recovery') = 'object' AND json_extract(summary, '$.spreads_metrics') IS NOT 0
                AND sweep NOT IN (SELECT sweep FROM sweep_measure WHERE measure IN ('recovery', 'recovery mean'))""",
        "INSERT OR IGNORE INTO measure SELECT measure, 's' FROM point_value WHERE measure = 'recovery' LIMIT 1",
    ),
)
# Schema 13 adds the values of the followed nodes.
MIGRATIONS += (
    (
        """CREATE TABLE value_series (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            series INTEGER NOT NULL, node INTEGER NOT NULL, peer INTEGER NOT NULL,
            metric TEXT NOT NULL, unit TEXT NOT NULL, bound REAL NOT NULL, floor REAL, alarm REAL,
            PRIMARY KEY (run, series)) WITHOUT ROWID""",
        """CREATE TABLE value_point (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            series INTEGER NOT NULL, number INTEGER NOT NULL,
            stage TEXT NOT NULL, t REAL NOT NULL, value REAL, delay REAL, omitted INTEGER NOT NULL,
            PRIMARY KEY (run, series, number)) WITHOUT ROWID""",
        """CREATE TABLE value_span (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            series INTEGER NOT NULL, number INTEGER NOT NULL, kind TEXT NOT NULL, t REAL NOT NULL, until REAL,
            PRIMARY KEY (run, series, number)) WITHOUT ROWID""",
        """CREATE VIEW node_values AS
            SELECT s.run, v.t, n.name, s.metric, v.stage, v.value, s.unit,
                p.name AS peer, v.delay AS seconds_to_peer, v.omitted
            FROM value_series AS s JOIN value_point AS v USING (run, series)
            JOIN node AS n ON (n.run, n.node) = (s.run, s.node) JOIN node AS p ON (p.run, p.node) = (s.run, s.peer)
            ORDER BY s.run, s.series, v.t, v.number""",
    ),
)
# From schema 14 on, a run stores its headlines as rows, so a new headline needs no migration.
MIGRATIONS += (
    (
        """CREATE TABLE headline (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            measure TEXT NOT NULL, position REAL NOT NULL, priority TEXT NOT NULL,
            value REAL, unit TEXT NOT NULL, missed_percent REAL, missing TEXT NOT NULL,
            PRIMARY KEY (run, measure)) WITHOUT ROWID""",
        # For older runs, the view still reads the summary, with the `figure` of schema 12.
        "DROP VIEW headlines",
        MIGRATIONS[11][1]
        .partition("SELECT figure.run, measure")[0]
        .replace("FROM run", "FROM older AS run")
        .replace(
            "WITH",
            "WITH older AS (SELECT id, summary FROM run WHERE id NOT IN (SELECT h.run FROM headline AS h)),",
        )
        + """SELECT run, measure, priority, value, unit, missed_percent FROM (
                SELECT run, position, measure, nullif(priority, '') AS priority, value, unit, missed_percent FROM headline
                UNION ALL
                SELECT figure.* FROM figure JOIN older ON id = figure.run
                WHERE measure = 'traffic' OR json_extract(summary, '$.spreads_metrics') IS NOT 0)
            ORDER BY run, position, measure""",
        # A custom measure keeps its unit if another sweep has a built-in measure of the same name.
        """CREATE TABLE sweep_unit (
            sweep INTEGER NOT NULL REFERENCES sweep ON DELETE CASCADE, measure TEXT NOT NULL, own_unit TEXT NOT NULL,
            PRIMARY KEY (sweep, measure)) WITHOUT ROWID""",
        "INSERT INTO sweep_unit SELECT s.sweep, s.measure, m.unit FROM sweep_measure AS s JOIN measure AS m ON m.name = s.measure",
        "DROP VIEW point_table",
        MIGRATIONS[10][5]
        .replace("coalesce(unit, '')", "coalesce(own_unit, unit, '')")
        .replace(  # the subqueries hide the columns that a user may add
            "LEFT JOIN measure ON",
            "LEFT JOIN (SELECT sweep, measure, own_unit FROM sweep_unit) USING (sweep, measure)"
            " LEFT JOIN (SELECT name, unit FROM measure) ON",
        ),
        "DROP VIEW changed_settings",
        MIGRATIONS[9][3].replace("FROM run,", "FROM (SELECT id, parameters FROM run) AS run,"),
        """CREATE VIEW node_groups AS
            SELECT r.id AS run, g.key AS group_name, json_extract(g.value, '$.nodes') AS nodes,
                json_extract(g.value, '$.sent_per_second') AS bytes_sent_per_second,
                json_extract(g.value, '$.monthly_bytes.mean') AS monthly_bytes,
                json_extract(g.value, '$.monthly_bytes.max') AS monthly_bytes_max,
                json_extract(g.value, '$.monthly_bytes.node') AS worst_node,
                json_extract(g.value, '$.budget_used') AS budget_used_percent,
                json_extract(g.value, '$.lag_seconds.observer') AS lag_as_observer_seconds,
                json_extract(g.value, '$.lag_seconds.origin') AS lag_as_origin_seconds,
                json_extract(g.value, '$.alarms.count') AS alarms,
                100 * json_extract(g.value, '$.alarms.in_time') AS alarm_accuracy_percent,
                json_extract(g.value, '$.called_dead') AS called_dead
            FROM run AS r, json_each(r.summary, '$.node_groups') AS g""",
    ),
)
# Schema 15, of 0.12.0. A run from before has no rows in its new tables.
_TRAFFIC_BY_PURPOSE = (
    """CREATE TABLE purpose_sample (
        run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
        t REAL NOT NULL, group_name TEXT NOT NULL, purpose TEXT NOT NULL, bytes_sent INTEGER NOT NULL,
        PRIMARY KEY (run, t, group_name, purpose)) WITHOUT ROWID""",
    """CREATE VIEW traffic_by_purpose AS
        WITH split AS (
            SELECT r.id AS run, g.key AS group_name, json_extract(coalesce(g.value, r.summary), '$.traffic_by_purpose') AS purposes
            FROM run AS r LEFT JOIN json_each(r.summary, '$.node_groups') AS g)
        SELECT run, group_name, p.key AS purpose,
            json_extract(p.value, '$.bytes_per_second') AS bytes_sent_per_second,
            json_extract(p.value, '$.header_bytes_per_second') AS header_bytes_per_second,
            json_extract(p.value, '$.messages_per_second') AS messages_per_second
        FROM split, json_each(purposes) AS p""",
)

_TREE: tuple[str, ...] = (
    """CREATE TABLE tree_sample (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            t REAL NOT NULL, roots INTEGER NOT NULL, depth INTEGER NOT NULL,
            PRIMARY KEY (run, t)) WITHOUT ROWID""",
    """CREATE TABLE tree_node (
            run INTEGER NOT NULL REFERENCES run ON DELETE CASCADE,
            node INTEGER NOT NULL, parent INTEGER NOT NULL, root INTEGER NOT NULL, depth INTEGER NOT NULL,
            PRIMARY KEY (run, node)) WITHOUT ROWID""",
    """CREATE VIEW node_parents AS
            SELECT t.run, n.name, CASE WHEN t.depth THEN p.name END AS parent, r.name AS root, t.depth
            FROM tree_node AS t JOIN node AS n ON (n.run, n.node) = (t.run, t.node)
            JOIN node AS p ON (p.run, p.node) = (t.run, t.parent) JOIN node AS r ON (r.run, r.node) = (t.run, t.root)""",
)

_GROUPS = (
    "DROP VIEW node_groups",
    MIGRATIONS[13][-1].replace(
        "AS called_dead",
        """AS called_dead,
                json_extract(g.value, '$.truth.reaction_seconds.p50') AS reaction_seconds,
                100 * json_extract(g.value, '$.truth.accuracy') AS accuracy_percent""",
    ),
)

MIGRATIONS += ((*_TRAFFIC_BY_PURPOSE, *_TREE, *_GROUPS),)

# Schema 16, of 0.14.0. After its statements, `stored_settings.convert_parameters` runs.
_SCHEMA_16 = (
    """CREATE TABLE equal_error (
        sweep INTEGER NOT NULL REFERENCES sweep ON DELETE CASCADE, plot TEXT NOT NULL, measure TEXT NOT NULL,
        curve TEXT NOT NULL, reference TEXT NOT NULL, settings TEXT NOT NULL,
        factor REAL, ci95_low REAL, ci95_high REAL, error_low REAL, error_high REAL, reason TEXT NOT NULL)""",
    "DROP INDEX run_key",  # a repeated run may have other results
    "CREATE INDEX run_key ON run (mode, scenario_hash, seed, code_version)",
)
MIGRATIONS += (_SCHEMA_16,)

# Schema 17 leaves a run without a value out of the quartiles, unless the measure is a time.
_SCHEMA_17 = (
    "DROP VIEW point_table",
    """CREATE VIEW point_table AS
        WITH marked AS (
            SELECT m.*, coalesce(own_unit, unit, '') AS unit, value IS NULL AND EXISTS (
                SELECT 1 FROM point AS p JOIN point_unchanged AS u ON u.point = p.id
                WHERE (p.sweep, p.number, p.seed, u.measure) = (m.sweep, m.number, m.seed, m.measure)) AS is_unchanged
            FROM point_measure AS m
            LEFT JOIN (SELECT sweep, measure, own_unit FROM sweep_unit) USING (sweep, measure)
            LEFT JOIN (SELECT name, unit FROM measure) ON name = m.measure),
        chosen AS (
            SELECT *, value IS NOT NULL OR NOT is_unchanged
                AND unit IN ('ns', 'us', 'µs', 'ms', 's', 'seconds', 'min', 'h', 'rounds', 'periods') AS counts
            FROM marked),
        placed AS (
            SELECT *, row_number() OVER (PARTITION BY sweep, number, measure ORDER BY NOT counts, value IS NULL, value) - 1.0 AS place,
                sum(counts) OVER (PARTITION BY sweep, number, measure) - 1 AS last
            FROM chosen),
        weighed AS (
            SELECT *, max(0, 1 - abs(place - 0.25 * last)) AS w1, max(0, 1 - abs(place - 0.5 * last)) AS w2,
                max(0, 1 - abs(place - 0.75 * last)) AS w3
            FROM placed WHERE counts OR last < 0)
        SELECT sweep, number, is_baseline, axes, measure, unit, count(*) AS seeds,
            CASE WHEN max(w1 > 0 AND value IS NULL) THEN NULL ELSE sum(w1 * value) END AS low,
            CASE WHEN max(w2 > 0 AND value IS NULL) THEN NULL ELSE sum(w2 * value) END AS median,
            CASE WHEN max(w3 > 0 AND value IS NULL) THEN NULL ELSE sum(w3 * value) END AS high,
            min(is_unchanged) AS lacks_changes
        FROM weighed GROUP BY sweep, number, measure""",
)
MIGRATIONS += (_SCHEMA_17,)

TABLES = {
    "sample": "a probe: coverage, traffic, lag and age over all pairs of nodes",
    "node_sample": "a probe and node: the node's traffic, known nodes and mean lag",
    "purpose_sample": (
        "a probe, group (empty without groups) and purpose: the bytes that the group has sent "
        "so far; it has at most 256 of a run's probes, and always the last"
    ),
    "metric_sample": "a probe and metric: samples published and filtered, and the error in bounds",
    "metric_count": "a node and metric: samples published and filtered over the run",
    "update_spread": (
        "a tracked update: its time to reach 50%, 99% and all nodes, "
        "and whether it crossed an alarm threshold; versions count on when a node restarts"
    ),
    "alarm": (
        "a true crossing of an alarm threshold: whether it was delivered, pending, overtaken, "
        "missed or untracked, and its time to reach 99% of the nodes"
    ),
    "true_error": (
        "a histogram bin of the error against the true values, without the warm-up; "
        "it counts microseconds of node pairs"
    ),
    "distribution": "a histogram bin of lag, age, error or dissemination, without the warm-up",
    "node": "a node: its number in the other tables, its name, and its position in the plot",
    "edge": "an edge of the topology; omitted for a complete graph of more than 200 nodes",
    "tree_sample": "a change in the number of the tree's roots, or in its depth",
    "tree_node": (
        "a node that runs at the end: its parent, root and depth in the tree; "
        "a root is its own parent"
    ),
    "fault": "a fault: its kind, its nodes, and its start and end",
    "detection": (
        "a stopped node: seconds until it was suspected, and until one, 50%, "
        "99% and all of the others declared it dead"
    ),
    "false_positive": "a false suspicion or death verdict: observer, subject and circumstances",
    "belief": "a probe: the minimum, median and maximum number of nodes considered alive",
    "query": "a quorum read: its reader, its target, and whether it met its consistency level",
    "custom_sample": (
        "a probe and custom measure: the count, sum, minimum and maximum of what was recorded "
        "since the previous probe"
    ),
    "custom_distribution": (
        "a value of a custom distribution, rounded to three significant digits, and its count"
    ),
    "value_series": (
        "a metric of a followed node: the node's peer, the error bound, the floor of a log scale, "
        "and the alarm threshold"
    ),
    "value_point": "a value of such a series; read it through the view `node_values`",
    "value_span": "a period in such a series: spike, down, peer down, or considered dead by the peer",
    "headline": (
        "a headline measure of a run: its row of the view `headlines`, "
        "and in `missing` the reason if it has no value"
    ),
}
"""Maps each table that holds a run's data to a description of what one row represents."""

VIEWS = {
    "headlines": (
        "a run and headline measure: its value, or NULL if the summary shows a word or a dash, and "
        "for a reaction time the share of the changes that it leaves out because they were missed"
    ),
    "changed_settings": "a run and setting, for the settings that differ between the runs",
    "runs": "a run: its scenario, seed and main results",
    "node_timeline": (
        "a probe and node: the node's name, how many nodes it knows, its mean lag, "
        "and its bytes so far"
    ),
    "node_totals": (
        "a node: its name, its number of edges, its bytes over the whole run, "
        "and its mean and largest lag"
    ),
    "node_groups": (
        "a run and group of nodes: its traffic, monthly data, budget, lag and alarms, how often "
        "a running member was called dead, and its values' median reaction time and accuracy"
    ),
    "node_parents": (
        "a node that runs at the end: the names of its parent (NULL for a root) and its root, "
        "and its depth in the tree"
    ),
    "traffic_by_purpose": (
        "a run, a group (NULL without groups) and a purpose: what a node sends "
        "for that purpose, which sums to the traffic"
    ),
    "updates": (
        "a tracked update: its origin's name, and the seconds until half, "
        "99% and all of the other nodes had it"
    ),
    "failures": (
        "a node that crashed or left: its name, and the seconds until it was suspected and detected"
    ),
    "node_values": (
        "a value of a followed node, in the metric's unit, at one stage: true, skipped, published, "
        "or believed by the node's peer"
    ),
}
"""Maps each SQL view (which adds node names and units) to what one of its rows represents."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunHeader:
    """The metadata of a run that is known before the run starts.

    The field `parameters` is the whole scenario. `machine` describes the host, and `notes` are
    shown in the report. `inputs` has a hash of each input file and of each of the user's classes,
    by its name in the scenario. Runs from before schema 11 have none.
    """

    mode: Literal["sim", "live"]
    scenario: str
    scenario_hash: str
    seed: int
    code_version: str
    strategy: str
    nodes: int
    parameters: Mapping[str, Any]
    machine: Mapping[str, Any]
    notes: Sequence[str] = ()
    inputs: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Run(RunHeader):
    """A stored run. `started` is an ISO 8601 time in UTC.

    Until the run ends, the two durations are None and the summary is empty.
    """

    id: int
    started: str
    wall_seconds: float | None
    virtual_seconds: float | None
    status: Status
    trace_hash: str
    summary: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class RunRows:
    """A stored run with a function that reads its tables. Every plot takes this as input.

    `rows(table)` returns a dict of column arrays. `rows(table, *columns)` may omit the other
    columns, which is faster for large tables.
    """

    run: Run
    rows: Callable[..., Rows]
