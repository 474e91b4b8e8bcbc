"""`priomon export --scenario` with real agents in virtual time, and the resulting model."""

import csv
import json
import re
import signal
from dataclasses import replace
from itertools import chain, repeat
from pathlib import Path
from statistics import mean
from unittest.mock import DEFAULT, Mock

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_monitor.recording import recorder, requests, routes
from priomon_node.network import round_trips
from priomon_node.network.tokens import Permission, derive_token, sign_ticket
from priomon_sim.experiments.outputs import save_inputs
from priomon_sim.runner.building.replicas import plan_cluster
from priomon_sim.scenario.document import load
from tests.monitor.recording.two_sites import TwoSites

SCENARIO = Path("mine/scenario.yaml")
BYTES = "bytes_per_node_per_second"


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with TwoSites() as cluster:
        yield cluster


def export(cluster, duration="10s", folder="mine"):
    cluster.wait(5)
    result = cluster.export("--scenario", folder, "--for", duration, "--json")
    assert result.exit_code == 0, result.output
    return json.loads(result.stdout)


def read_samples(name, metric="cpu"):
    rows = csv.DictReader(Path("mine/samples.csv").read_text().splitlines())
    return [float(row[metric]) for row in rows if row["node"] == name and row[metric]]


def find_recorders(cluster):
    return [each for host in cluster.hosts.values() for each in host.recordings.recorders.values()]


def admin_token(host):
    return derive_token(host.program.keyring.keys[0], Permission.COMMAND)


def simulate(**overrides):
    return sim.run(load(SCENARIO, list(overrides.items()))).summary


def measure_and_model(seed):
    """Return the traffic of a cluster and of its model, and then both with a narrower bound."""
    with TwoSites(random_seed=seed) as cluster:
        cluster.local_loss = cluster.remote_loss = 0.05
        cluster.start("a1", "a2", "a3", "a4", "b1", "b2")
        cluster.wait(20)
        before = export(cluster, "3m")["gossip_bytes_per_second"]
        for host in cluster.hosts.values():
            host.settings["metrics"] = {"cpu": {"bound": 1}}
            host.reload()
        cluster.wait(20)
        after = export(cluster, "2m", "after")["gossip_bytes_per_second"]
    assert load(SCENARIO).network.loss.share == pytest.approx(0.05, abs=0.015)
    modelled = simulate(seed=str(seed))[BYTES]
    predicted = simulate(seed=str(seed), **{"metrics.cpu.bound": "1"})[BYTES]
    return before, modelled, after, predicted


@pytest.mark.verify
def test_model_matches_the_cluster_and_predicts_a_narrower_bound(tmp_path_factory, monkeypatch):
    # The traffic of one run differs from the mean by up to 13%, so compare the means.
    runs = []
    for seed in range(3):
        monkeypatch.chdir(tmp_path_factory.mktemp("export"))
        runs.append(measure_and_model(seed))
    before, modelled, after, predicted = map(mean, zip(*runs, strict=True))
    assert modelled == pytest.approx(before, rel=0.15)
    assert predicted == pytest.approx(after, rel=0.2)


@pytest.mark.essential
def test_agent_defaults_of_a_scenario_are_what_default_agents_export(cluster):
    cluster.start("a1", "a2")
    export(cluster, "5s")
    exported = load(SCENARIO)
    workload = {"kind": "trace", "path": "mine/samples.csv"}
    plain = sim.load(nodes=2, duration="1 min", defaults="agent", workload=workload)
    for name in ("gossip", "detection", "sample_interval", "alarm_interval", "data"):
        assert getattr(plain, name) == getattr(exported, name)
    assert plain.workload.every == exported.workload.every
    assert plain.metrics == {name: exported.metrics[name] for name in plain.metrics}


def test_every_sample_is_written_and_the_agents_keep_nothing(cluster):
    cluster.start("a1", "a2")
    export(cluster)
    for name, host in cluster.hosts.items():
        written, measured = read_samples(name), host.samples["cpu"]
        assert 9 <= len(written) <= 11
        assert any(measured[start : start + len(written)] == written for start in range(20))
    cluster.wait(2)
    assert not find_recorders(cluster)
    assert not any(host.agent.tracers for host in cluster.hosts.values())


def test_model_publishes_and_samples_as_the_agents_do(cluster):
    cluster.start("a1", "a2")
    export(cluster)
    scenario = load(SCENARIO)
    assert scenario.metrics["network"].lasting_error == 3 * 10**9
    assert [name for name, each in scenario.metrics.items() if each.average] == ["cpu", "network"]
    assert (scenario.sample_every, scenario.alarm_every) == (10**9, 250 * 10**6)


def test_more_nodes_keep_the_sites_and_their_proportions(cluster):
    cluster.start("a1", "a2", "b1")
    assert export(cluster)["sites"] == {"site1": ["a1", "a2"], "site2": ["b1"]}
    plan = plan_cluster(load(SCENARIO, [("nodes", "30")]))
    regions = plan.network.regions
    assert [regions.of_node.count(site) for site in (0, 1)] == [20, 10]
    assert [[model.latency[1] / 1e6 for model in row] for row in regions.models] == [
        [1, 40],
        [40, 1],
    ]
    for name in cluster.hosts:
        assert sum(set(series[:, 0]) == set(read_samples(name)) for series in plan.series) == 10


@pytest.mark.verify
def test_loss_between_sites_stays_between_them(cluster):
    cluster.start("a1", "a2", "b1")
    cluster.remote_loss = 0.2
    export(cluster, "90s")
    loss = load(SCENARIO).network.regions.loss
    assert loss["site1"] == {"site1": 0, "site2": pytest.approx(0.2, abs=0.06)}


@pytest.mark.verify
def test_settings_in_effect_are_written_without_secrets(cluster):
    queue = {"unit": "jobs", "bound": 3, "command": "count --password hunter2"}
    memory = {"bound": 0.5, "priority": "high", "silence": 20}
    common = {"period": 2, "degree": 4, "disable": ["network"]}
    cluster.start("a1", metrics={"queue": queue}, **common)
    cluster.start("a2", "a3", metrics={"memory": memory}, **common)
    notes = export(cluster)["notes"]

    scenario, agent = load(SCENARIO), cluster.hosts["a2"].agent
    assert scenario.gossip.settings() == cluster.hosts["a2"].program.settings.gossip
    assert (scenario.gossip.sealed, scenario.detection.detector) == (True, "swim")
    cpu, watched = scenario.enabled_metrics()[:2]  # a built-in rule watches the memory
    assert (cpu, replace(watched, filter="weighted")) == agent.metrics[:2]
    assert not scenario.metrics["network"].enabled
    assert any("the metric memory is set differently on a1" in note for note in notes)
    assert "only some of the machines measure queue" in plan_cluster(scenario).notes[1]
    written = "".join(file.read_text() for file in Path("mine").iterdir())
    assert not [
        secret for secret in ("hunter2", cluster.keys[0].text, "10.0.0.") if secret in written
    ]
    assert "# Not measured: the speed of the lines" in written
    summary = simulate()
    assert 0 < 2 * summary["filtered"]["queue"] < summary["filtered"]["storage"]


@pytest.mark.verify
def test_machines_that_cannot_record_are_named_and_the_rest_is_written(cluster):
    cluster.start("a1", "a-stopped", "a-restarted", "a-old")
    cluster.start("a-port", http="10.0.0.5:8000")
    cluster.start("b-closed", http="off")
    cluster.start("a-metered", data="1GB/month")
    cluster["a-old"].claim_release("0.5.0")
    cluster.wait(15)
    cluster.hosts["a-stopped"].stop()
    restarted = cluster.hosts["a-restarted"]
    cluster.meanwhile = {5: restarted.crash, 7: restarted.start}

    result = export(cluster, "15s")
    assert result["recorded"] == ["a-port", "a1"]
    reasons = {
        "a-stopped": "is stopped or cannot be reached",
        "a-restarted": "may have restarted",
        "a-old": "its release is too old",
        "b-closed": "check its setting `http`",
        "a-metered": "data budget",
    }
    plan = plan_cluster(load(SCENARIO))
    for name, reason in reasons.items():
        assert re.search(f"{name} is not recorded: .*{reason}", "\n".join(plan.notes))
    assert result["sites"]["site2"] == ["b-closed"]
    assert sorted(plan.budgets) == [0, 0, 0, 0, 0, 10**9]


def test_export_says_that_it_merges_different_budgets(cluster):
    cluster.start("a1")
    cluster.start("a-buoy", data="20MB/month")
    cluster.start("a-shop", data="900MB/month")
    cluster.wait(15)

    export(cluster, "15s")
    notes = " ".join(plan_cluster(load(SCENARIO)).notes)
    assert "budgets differ, from 20 MB/month to 900 MB/month" in notes


def test_metric_that_a_rule_watches_is_not_delayed_in_the_model(cluster):
    metrics = {"cpu": {"priority": "low"}, "network": {"priority": "low"}}
    cluster.start("a1", metrics=metrics, alerts={"busy": {"metric": "cpu", "above": 99}})
    export(cluster)
    exported = load(SCENARIO).metrics
    assert (exported["cpu"].filter, exported["network"].filter) == ("bounded", "weighted")
    assert exported["memory"].filter == "bounded"  # in case its priority is lowered


def test_ctrl_c_writes_what_has_been_recorded(cluster):
    def interrupt():
        raise KeyboardInterrupt

    cluster.start("a1", "a2")
    cluster.meanwhile = {8: interrupt}
    assert 7 < export(cluster, "1h")["seconds"] < 10
    assert len(read_samples("a2")) >= 7
    cluster.wait(2)
    assert not any(host.agent.tracers for host in cluster.hosts.values())


def test_short_recording_is_complete_but_called_rough_and_follows_a_warm_up(cluster):
    cluster.start("a1", "a2")
    result = export(cluster)
    assert result["seconds"] == pytest.approx(10)
    assert "shorter than a minute" in result["notes"][0]
    scenario = load(SCENARIO)
    assert (scenario.measure.after, scenario.duration) == (20 * SECOND, 30 * SECOND)


def test_long_recording_prints_the_remaining_time_each_minute(cluster):
    cluster.start("a1")
    result = cluster.export("--scenario", "mine", "--for", "70s")
    assert re.findall("(.*) left", result.stderr)[:2] == ["70 s", "10 s"]


def test_probe_counts_although_later_ones_leave_before_its_answer(cluster):
    cluster.latency = lambda *_: 0.4
    cluster.start("a1", "a2")
    export(cluster)
    assert load(SCENARIO).dump()["network"]["latency"]["value"] == "400 ms"
    assert load(SCENARIO).network.loss.share == 0


def test_command_waits_for_a_machine_that_gets_the_request_late(cluster):
    cluster.start("a1", "a2")
    cluster.wait(5)
    cluster.latency = lambda *_: 1.0
    result = cluster.export("--scenario", "mine", "--for", "5s")
    assert result.exit_code == 0
    assert "is not recorded" not in result.stderr


def test_probes_end_with_the_recording(cluster):
    probe = Mock(wraps=round_trips.create_challenge)
    cluster.replace(round_trips, "create_challenge", probe)
    cluster.start("a1", "a2")
    export(cluster, "5s")
    sent = probe.call_count
    cluster.wait(3)
    assert probe.call_count == sent > 0


def test_request_survives_a_burst_of_loss_and_its_recording_waits_to_be_fetched(cluster):
    cluster.start("a1", "a2")
    cluster.wait(5)
    host, burst_ends = cluster["a1"], cluster.loop.now + 0.5
    cluster.loss = lambda *_: float(cluster.loop.now < burst_ends)
    _, plan = host.request("POST", "/v1/recordings", {"seconds": 5}, admin_token(host))
    cluster.wait(30)
    status, found = host.request("GET", f"/v1/recordings/{plan['id']}/a2", token=admin_token(host))
    assert status == 200, found
    assert found["recording"]["seconds"] == pytest.approx(5)


@pytest.mark.parametrize(("failures", "is_warned"), [(1, False), (2, True)])
def test_machine_that_does_not_answer_at_first_is_not_missing(cluster, failures, is_warned):
    answers = chain([OSError("timed out")] * failures, repeat(DEFAULT))
    cluster.start("a1", "a2")
    cluster.wait(5)
    client = cluster["a1"].program.peer_client
    client.get = Mock(wraps=client.get, side_effect=answers)
    result = cluster.export("--scenario", "mine", "--for", "5s", "--json")
    assert ("a2 is not recorded" in result.stderr) == is_warned
    assert json.loads(result.stdout)["missing"] == {}


def test_large_cluster_is_sampled(cluster, monkeypatch):
    monkeypatch.setattr(routes, "MAX_MACHINES", 2)
    cluster.start("a1", "a2", "b1", "b2")
    recorders = []
    cluster.meanwhile = {4: lambda: recorders.extend(find_recorders(cluster))}
    assert export(cluster, "5s")["recorded"] == ["a1", "b1"]
    assert (len(recorders), load(SCENARIO).nodes) == (2, 4)


def test_memory_is_bounded(cluster, monkeypatch):
    monkeypatch.setattr(recorder, "MAX_VALUES", 20)
    cluster.start("a1")
    assert "reached the limit of 20 values" in export(cluster)["notes"][0]
    assert len(read_samples("a1")) <= 4
    assert load(SCENARIO).measured is None  # one machine has no gossip to compare


@pytest.mark.parametrize(("changed_at", "bound"), [(4, 1), (14, 5)])
def test_change_of_metrics_keeps_the_longer_part(cluster, changed_at, bound):
    cluster.start("a1")
    cluster.hosts["a1"].settings["metrics"] = {"cpu": {"bound": 1}}
    cluster.meanwhile = {changed_at: cluster.hosts["a1"].reload}
    assert re.match(
        r"a1 recorded only 1\d s: its metrics changed", export(cluster, "20s")["notes"][0]
    )
    assert load(SCENARIO).metrics["cpu"].bound == bound


@pytest.mark.verify
def test_traffic_of_other_features_is_listed_apart(cluster):
    cluster.start("a1", "a2")
    host = cluster.hosts["a1"]
    cluster.wait(30)
    check = {"checks": {"shop": {"target": "https://shop.invalid/", "every": "10s"}}}
    cluster.meanwhile = {
        4: lambda: host.request("POST", "/v1/check-definitions", check, admin_token(host))
    }
    export(cluster, "30s")
    other = json.loads(Path("mine/measured.json").read_text())["other_bytes_per_second"]
    assert {"checks", "shared state"} <= other.keys()
    assert "alerts" not in other  # the request for the recording is a lease too


def test_only_an_admin_starts_a_recording_and_it_ends_by_itself(cluster, monkeypatch):
    monkeypatch.setattr(requests, "KEEP_SECONDS", 5)
    cluster.start("a1")
    host = cluster.hosts["a1"]

    def start(seconds, token):
        return host.request("POST", "/v1/recordings", {"seconds": seconds}, token)[0]

    assert start(10, sign_ticket(host.program.keyring.keys[0])) == 403
    assert {start(seconds, admin_token(host)) for seconds in (None, "10", 0, 3601)} == {400}
    assert [start(10, admin_token(host)) for _ in range(5)] == [200, 200, 200, 200, 409]
    cluster.wait(11)
    assert find_recorders(cluster)
    assert not host.agent.tracers
    cluster.wait(6)
    assert not find_recorders(cluster)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("--scenario new --for 2h", "expected 5 s to 1 h, found 2 h"),
        ("--scenario new --secrets", "cannot be used with --secrets"),
        ("--for 1m", "--for needs --scenario"),
        ("--scenario mine", "scenario.yaml already exists"),
        ("--scenario mine/scenario.yaml/new", "cannot write to"),
    ],
)
def test_mistakes_are_reported_before_recording(cluster, arguments, message):
    SCENARIO.parent.mkdir()
    SCENARIO.write_text("edited")
    cluster.start("a1")
    result = cluster.export(*arguments.split())
    assert result.exit_code
    assert message in result.output
    assert cluster.loop.now < 1
    assert SCENARIO.read_text() == "edited"


@pytest.mark.parametrize("name", ["SIGHUP", "SIGTERM"])
def test_closed_terminal_or_termination_writes_what_has_been_recorded(cluster, request, name):
    number, usual_handler = getattr(signal, name), Mock()
    original = signal.signal(number, usual_handler)
    request.addfinalizer(lambda: signal.signal(number, original))
    cluster.start("a1", "a2")
    cluster.meanwhile = {8: lambda: signal.raise_signal(number)}
    assert 7 < export(cluster, "30s")["seconds"] < 10
    assert signal.getsignal(number) is usual_handler


def test_export_states_its_exact_length_and_its_format(cluster):
    cluster.start("a1", "a2")
    export(cluster, "90s")
    assert load(SCENARIO).description.endswith("for 90 s.")
    assert json.loads(Path("mine/measured.json").read_text())["version"] == 1


@pytest.mark.parametrize("folder", ["1e3", "09"])
def test_folder_may_be_named_like_a_number(cluster, folder):
    cluster.start("a1")
    save_inputs(load(Path(export(cluster, folder=folder)["scenario"])), Path("results"))
    assert load(Path("results/scenario.yaml")).name == folder


def test_refusal_says_how_to_end_an_abandoned_recording(cluster):
    cluster.start("a1")
    host, start = cluster["a1"], ("POST", "/v1/recordings", {"seconds": 600})
    for _ in range(requests.MAX_REQUESTS):
        host.request(*start, token=admin_token(host))
    error = host.request(*start, token=admin_token(host))[1]["error"]
    assert "try again in 20 min" in error
    host.request(*error.split()[-2:], token=admin_token(host))
    assert host.request(*start, token=admin_token(host))[0] == 200


def test_export_keeps_the_suspicion_unit(cluster):
    cluster.start("a1", "a2", period=2, suspicion_unit=1)
    export(cluster)
    assert load(SCENARIO).detection.suspicion_unit == 10**9
