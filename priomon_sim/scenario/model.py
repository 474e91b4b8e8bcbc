"""The pydantic model of a whole scenario. document.py loads and validates it."""

import os
from collections.abc import Callable, Sequence
from copy import deepcopy
from dataclasses import dataclass, field, replace
from hashlib import blake2b
from json import dumps
from pathlib import Path
from random import Random
from typing import Annotated, Any, Literal

from pydantic import (
    Field,
    GetPydanticSchema,
    PrivateAttr,
    ValidationInfo,
    field_validator,
    model_validator,
)

from priomon_core.alarm_checks import DEFAULT_ALARM_EVERY_NS
from priomon_core.config import DETECTORS, FILTERS, SECOND
from priomon_core.errors import SettingError
from priomon_core.helpers.subclassing import is_built_in
from priomon_core.metrics import DEFAULT_FILTER, Metric
from priomon_results.measure.fleet import Fleet, Group
from priomon_results.protected import note_input
from priomon_results.stored_settings import EARLIER_FORMAT, FORMAT, FORMAT_KEY
from priomon_sim.faults.targets import NumberedNames, match_nodes, parse_targets
from priomon_sim.inputs.copies import hash_file
from priomon_sim.network.links import MAX_LEAN_NODES
from priomon_sim.scenario.agent_defaults import add_defaults, create_default_workload
from priomon_sim.scenario.budget import DataOrBudget
from priomon_sim.scenario.faults import Faults, Queries
from priomon_sim.scenario.fields import (
    FilePath,
    Keyword,
    Label,
    OrAuto,
    OrNone,
    OrPeriod,
    Settings,
    Targets,
    omit_if_empty,
    yaml_default,
)
from priomon_sim.scenario.gossip import (
    ALL_STRATEGIES,
    BUILT_IN_METRICS,
    Detection,
    Filter,
    FilterParameters,
    Gossip,
    Level,
    Measure,
    MetricSettings,
)
from priomon_sim.scenario.groups import Groups, count_members, deal_members
from priomon_sim.scenario.network import Network
from priomon_sim.scenario.plots import Plot, PlotName
from priomon_sim.scenario.stored_copies import CONVENTIONS, Conventions
from priomon_sim.scenario.sweep import Sweep
from priomon_sim.scenario.topology import Complete, ImportedTopology, Topology
from priomon_sim.scenario.units import DURATION, PositiveDuration
from priomon_sim.scenario.workload import Workload
from priomon_sim.scenario.yaml_source import Location, Source, YamlPath
from priomon_sim.user_code.sources import hash_class

# These keys are not part of a scenario's hash. The seed is stored separately with each run.
UNHASHED_KEYS = {"name", "description", "seed", "plots"}
DEFAULT_GOSSIP = Gossip()
MAX_FOLLOWED_NODES = 50
MIN_ALARM_EVERY_NS = SECOND // 1000
SharedState = Annotated[
    bool | Literal["isolated"] | None,
    GetPydanticSchema(lambda _, handler: handler(bool | None)),  # `Keyword` handles the words
    Keyword("auto", (("isolated", "isolated"),)),
]


@dataclass(frozen=True, slots=True)
class _Origin:
    """A scenario's YAML source and the field values parsed from it. Ignored in equality tests."""

    source: Source = field(compare=False)
    fields: dict[str, Any] = field(compare=False)


class Scenario(Settings):
    """A PrioMon scenario: the nodes, workload, protocol, network and faults of a simulation."""

    name: str = Field(default="scenario", pattern=r"^[\p{L}\p{N}][\p{L}\p{M}\p{N}._-]*$")
    """The name of the results folder.

    Default: the file name without its extension.
    """
    description: Label = ""
    """A short description of the scenario's purpose. Default: empty."""
    seed: int = Field(default=1, ge=0, lt=2**63)
    """The random seed.

    Default: 1.
    """
    fault_seed: OrAuto[Annotated[int, Field(ge=0, lt=2**63)]] = yaml_default("auto")
    """The random seed of the faults.

    auto: the same as seed. Default: auto.
    """
    workload_seed: OrAuto[Annotated[int, Field(ge=0, lt=2**63)]] = yaml_default("auto")
    """The random seed of the metric values and the queries.

    auto: the same as seed. Default: auto.
    """
    groups: Groups = yaml_default({})
    """The kinds of machines in the fleet, by name.

    Default: none.
    """
    nodes: int = Field(ge=2, le=MAX_LEAN_NODES)
    """The number of nodes: up to 65,536 with replicas. With groups, omit it. No default."""
    duration: PositiveDuration
    """The virtual time to simulate. No default."""
    defaults: Literal["agent", "simulator"] = "agent"
    """The values of omitted settings. agent: those of an installed agent; simulator: the bare
    protocol, without encryption, failure detection and averaged samples, on a workload that changes
    once per sample. A protocol without replicas always has the latter.

    Default: agent.
    """
    filter: Filter = DEFAULT_FILTER
    """The filter that decides which samples are published, unless a metric sets its own. bounded:
    changes beyond the error bound; weighted: the same, but a low-priority metric's fluctuation may
    wait a minute; schedule: the original prototype's rule; none: every sample.

    Default: weighted, under which memory and storage have bounded, as in agents.
    """
    filter_parameters: FilterParameters = yaml_default({})
    """The parameters that your filter declares.

    Default: the filter's defaults.
    """
    metrics: dict[str, MetricSettings] = yaml_default({})
    """The metrics that nodes measure, by name. cpu, memory, network and storage are built in. One
    word sets the priority: {cpu: critical}.

    Default: the four built-in metrics.
    """
    gossip: Gossip = Field(
        default=DEFAULT_GOSSIP,
        description=(
            f"Settings of the gossip protocol. Default: {DEFAULT_GOSSIP.strategy}, "
            f"fan-out {DEFAULT_GOSSIP.fanout}, every {DURATION.format(DEFAULT_GOSSIP.period)}."
        ),
    )
    data: OrNone[DataOrBudget] = yaml_default("none")
    """A data budget, such as 10 MB/month for all nodes.

    Default: none.
    """
    topology: Topology = Complete()
    """The graph that connects the nodes. Default: complete."""
    network: Network = Network()
    """Latency, packet loss and bandwidth. Default: 1 ms, no loss, unlimited bandwidth."""
    workload: OrNone[Workload] = yaml_default("none")
    """The source of the metric values. none: real agents measure their own machines, and simulated
    nodes use the default models.

    Default: none.
    """
    sample_every: OrPeriod[PositiveDuration] = yaml_default("period")
    """The interval between a node's samples; period: one per gossip period.

    Default: period.
    """
    alarm_every: Annotated[PositiveDuration | None, Keyword("auto", (("none", 0),))] = yaml_default(
        "auto"
    )
    """The interval at which a node checks its alarm thresholds between samples, from 1 ms.

    This applies to memory, swap and load, and to cpu and network if samples are at least 1 s apart.
    auto: 250 ms; none: only samples raise alarms.

    Default: auto.
    """
    together: bool = False
    """Whether all nodes start their rounds at the same time, as in synchronous theoretical models.

    Default: false.
    """
    start: Literal["cold", "seed", "known"] = "cold"
    """The initial state. cold: nodes have their peers' addresses, but no data about each other;
    seed: like new agents, they have only one node's address, also if they join or restart later;
    known: every node already has every other node's first values, as in a long-running cluster.

    Default: cold.
    """
    detection: Detection = Detection()
    """Settings of failure detection. Default: those of an agent."""
    faults: Faults = ()
    """The faults to inject. Default: none."""
    older: OrNone[Targets] = yaml_default("none")
    """The nodes that run an older release, which supports only wire format 1.

    Default: none.
    """
    queries: OrNone[Queries] = yaml_default("none")
    """Quorum reads between the nodes. Default: none."""
    measure: Measure = Measure()
    """Settings for measuring the run. Default: about one probe per second."""
    measured: OrNone[FilePath] = yaml_default("none")
    """The traffic of a real cluster, in a file from `priomon export --scenario`.

    Default: none.
    """
    shared_state: SharedState = yaml_default("auto")
    """Whether runs keep their changes to your global variables and class attributes.

    auto or false: only `sim.run` does; isolated: no run does. true: all runs do, and your random
    number generators may stay unseeded, so results can depend on the order of the runs. Default:
    auto.
    """
    plots: dict[PlotName, Plot] = yaml_default({})
    """Your own plots, by file name. Default: none."""
    stored_format: int = Field(default=FORMAT, ge=EARLIER_FORMAT)
    """The format version of a scenario that PrioMon has stored with its results. Do not set it.

    Default: 3.
    """
    # The sweep does not affect a single run, so dumps and the hash exclude it.
    sweep: OrNone[Sweep] = Field(default="none", exclude=True)  # type: ignore[assignment]
    """The variants that `sweep` runs.

    Default: none.
    """

    _omit_unused = omit_if_empty("groups", "filter_parameters", "measured")
    _folder: Path = PrivateAttr(default=Path())
    _origin: _Origin = PrivateAttr(default=_Origin(Source({}), {}))

    @model_validator(mode="before")
    @classmethod
    def _apply_defaults(cls, given: Any) -> Any:
        if not isinstance(given, dict):
            return given
        placeholder = {"nodes": 2} if given.get("groups") else {}  # `_add_up_groups` replaces it
        return add_defaults(placeholder | given)

    @field_validator("nodes")
    @classmethod
    def _add_up_groups(cls, nodes: int, info: ValidationInfo) -> int:
        return count_members(info.data.get("groups", {})) or nodes

    @field_validator("workload")
    @classmethod
    def _complete_workload(cls, workload: Workload | None, info: ValidationInfo) -> Workload | None:
        """Use the default models if only some groups have a workload, even on real agents."""
        if workload is None and any(each.workload for each in info.data.get("groups", {}).values()):
            return create_default_workload(info.data.get("defaults"))
        return workload

    @field_validator("metrics", mode="before")
    @classmethod
    def _merge_with_built_in(cls, given: Any, info: ValidationInfo) -> Any:
        """Merge the user's metric settings into the built-in metrics and the scenario's filter."""
        if not isinstance(given, dict):
            return given
        common = {"filter": info.data.get("filter", DEFAULT_FILTER)}
        merged: dict[str, Any] = {
            name: common | built_in for name, built_in in BUILT_IN_METRICS.items()
        }
        for name, settings in given.items():
            if isinstance(settings, dict):
                merged[name] = merged.get(name, common) | settings
            else:
                merged[name] = settings  # pydantic will report the wrong type
        for settings in merged.values():
            if isinstance(settings, dict) and settings["filter"] == common["filter"]:
                own = settings.get("filter_parameters", {})
                if isinstance(own, dict):
                    settings["filter_parameters"] = info.data.get("filter_parameters", {}) | own
        return merged

    @field_validator("alarm_every")
    @classmethod
    def _check_alarm_every(cls, interval: int | None) -> int | None:
        if interval and interval < MIN_ALARM_EVERY_NS:
            raise SettingError(f"found {DURATION.format(interval)}, expected at least 1 ms")
        return interval

    @field_validator("stored_format")
    @classmethod
    def _check_format(cls, version: int) -> int:
        if version > FORMAT:
            raise SettingError(f"found {version}, but this release reads {FORMAT}; update PrioMon")
        return version

    @model_validator(mode="after")
    def _accept_stored_graph(self) -> Scenario:
        if isinstance(self.topology, ImportedTopology) and self.conventions.ignores_bandwidths:
            self.topology.read_as_stored(self.conventions.has_strict_graphs)
        return self

    def _set_origin(self, source: Source, folder: Path) -> None:
        """Store the scenario's parsed YAML, and the folder that file paths are relative to."""
        self._folder = folder
        self._origin = _Origin(source, dict(vars(self)))

    @property
    def is_stored_copy(self) -> bool:
        """Whether PrioMon stored this scenario, so that no idle or doubtful setting is refused."""
        return FORMAT_KEY in self.model_fields_set

    @property
    def conventions(self) -> Conventions:
        """What the format of a stored scenario implies, beyond its settings."""
        return CONVENTIONS[self.stored_format]

    @property
    def file_notes(self) -> Sequence[str]:
        """The notes on how the scenario's file was understood."""
        return self._origin.source.notes

    @property
    def level(self) -> Level:
        """The level of simulation, which depends on the protocol's class; see levels.py."""
        return self.gossip.level

    @property
    def simulated_workload(self) -> Workload:
        """The workload of simulated nodes, which have no machine to measure."""
        return self.workload or create_default_workload(self.defaults)

    @property
    def effective_fault_seed(self) -> int:
        """The seed from which the faults are drawn."""
        return self.seed if self.fault_seed is None else self.fault_seed

    @property
    def effective_workload_seed(self) -> int:
        """The seed from which the workload is drawn."""
        return self.seed if self.workload_seed is None else self.workload_seed

    @property
    def sample_interval(self) -> int:
        """The time between a node's samples, in ns."""
        return self.sample_every or self.gossip.period

    @property
    def alarm_interval(self) -> int:
        """The time between a node's checks of its alarm thresholds, in ns, or 0 for none."""
        return DEFAULT_ALARM_EVERY_NS if self.alarm_every is None else self.alarm_every

    def enabled_metrics(self, group: str = "") -> tuple[Metric, ...]:
        """Return the enabled metrics in column order: built-in ones first, then custom ones.

        With a `group`, they have its priorities and silences.
        """
        own = self.groups[group].metrics if group else {}
        return tuple(
            (own[name].override(settings) if name in own else settings).metric(name)
            for name, settings in self.metrics.items()
            if settings.enabled
        )

    def create_fleet(self) -> Fleet:
        """Return the groups with their nodes and metrics, or a single one for all nodes."""
        if not self.groups:
            return Fleet.without_groups(self.nodes, self.enabled_metrics())
        members = self.group_members()
        return Fleet([Group(name, members[name], self.enabled_metrics(name)) for name in members])

    def group_members(self) -> dict[str, list[int]]:
        """Return the node indexes of each group's members, which depend on the seed."""
        return deal_members(self.groups, self.seed).groups

    def list_workloads(self) -> dict[YamlPath, Workload]:
        """Return the workloads that are in use, by the paths of their settings."""
        workloads: dict[YamlPath, Workload] = {
            ("groups", name, "workload"): group.workload
            for name, group in self.groups.items()
            if group.workload
        }
        if self.workload and (not self.groups or len(workloads) < len(self.groups)):
            workloads["workload",] = self.workload
        return workloads

    def assign_budgets(self, names: Sequence[str]) -> list[int]:
        """Return each node's data budget in bytes per month, or 0. Raises `SettingError`."""
        if self.data is not None:
            return self.data.budgets_by_node(names, self.seed)
        budgets = [0] * self.nodes
        for name, nodes in self.group_members().items():
            for node in nodes:
                budgets[node] = self.groups[name].data or 0
        return budgets

    def assign_routers(self, names: Sequence[str]) -> list[int] | None:
        """Return the number of each node's NAT router (0 for none), or None if there is no NAT."""
        if not self.groups:
            return self.network.nat_groups(names, self.seed)
        routers = [0] * self.nodes
        for name, nodes in self.group_members().items():
            if (nat := self.groups[name].nat) != "none":
                for node in nodes:
                    routers[node] = 1 + (node if nat == "each" else nodes[0])
        return routers if any(routers) else None

    def older_nodes(self, names: Sequence[str], homes: Sequence[int] | None) -> list[int]:
        """Return the indexes of the nodes that run an older release.

        `homes` has each node's NAT group, or 0 for a public node. If the scenario selects the nodes
        at random, only public nodes are picked. Raises `SettingError` for an unknown node name.
        """
        if self.older is None:
            return []
        reachable = [group == 0 for group in homes or [0] * len(names)]
        return parse_targets(str(self.older)).choose(names, reachable, Random(f"{self.seed} older"))

    def followed_nodes(self, names: Sequence[str]) -> list[int]:
        """Return the nodes in `measure.follow`, the first named first. Raises `SettingError`."""
        if self.measure.follow is None:
            return []
        targets = parse_targets(str(self.measure.follow))
        nodes = targets.choose(names, [True] * len(names), Random(f"{self.seed} follow"))
        if targets.is_empty_group(names):
            return []
        if not 0 < len(nodes) <= MAX_FOLLOWED_NODES:
            raise SettingError(f"found {len(nodes):,} nodes, expected 1 to {MAX_FOLLOWED_NODES}")
        first = match_nodes(targets.patterns[0], names)
        return sorted(nodes, key=lambda node: (node not in first, names[node]))

    def node_names(self) -> Sequence[str]:
        """Return the node names, by index. Raises `TopologyError` for an invalid graph."""
        if self.groups:
            return deal_members(self.groups, self.seed)
        if self.level != "replica" and self.topology.kind not in ("file", "graph"):
            return NumberedNames(self.nodes)
        return self.topology.names(self.nodes, self.locate)

    def locate(self, path: str) -> Path:
        """Resolve a file path in this scenario, which is relative to the scenario file."""
        return note_input(self._folder / path)

    def source(self) -> Source:
        """Return a copy of the settings as they were written, without derived defaults."""
        # A live run fixes these seeds in a copy.
        seeds = {"fault_seed": self.fault_seed, "workload_seed": self.workload_seed}
        fixed = {key: seed for key, seed in seeds.items() if seed is not None}
        if self._origin.fields | fixed == vars(self):
            source = self._origin.source  # its copy is not `written`, as it has passed its checks
            data = deepcopy(source.data) | fixed
            keys, values = dict(source.keys), dict(source.values)
            return replace(source, data=data, keys=keys, values=values, written=None)
        # `model_copy` has changed some fields, so the original source is out of date.
        return Source(self.dump(), {}, {(): Location("settings")})

    def dump(
        self, folder: Path | None = None, keep: Callable[[Path], Path] = Path
    ) -> dict[str, Any]:
        """Return all settings as plain values with units. Loading them gives an equal scenario.

        With `folder`, file paths are made relative to that folder. Each path is first passed to
        `keep`, which returns the path to use instead, such as the path of a copy.
        """
        derived = {"nodes"} if self.groups else None  # it would contradict a changed count
        if folder is None:
            return self.model_dump(mode="json", by_alias=True, exclude=derived)
        old_folder = self._folder.resolve()
        new_folder = folder.resolve()

        def relocate(path: str) -> str:
            return os.path.relpath(keep(old_folder / path).resolve(), new_folder)

        return self.model_dump(mode="json", by_alias=True, exclude=derived, context=relocate)

    @property
    def classes(self) -> dict[str, type]:
        """The custom strategy, detector and filter classes, by their names in the scenario."""
        plugins = [(ALL_STRATEGIES, self.gossip.strategy), (DETECTORS, self.detection.detector)]
        plugins += [(FILTERS, metric.filter) for metric in self.metrics.values()]
        return {name: kind.load(name) for kind, name in plugins if name not in kind.built_in}

    @property
    def has_user_code(self) -> bool:
        """Whether a class of the scenario is not part of PrioMon, and so may read anything."""
        return not all(map(is_built_in, self.classes.values()))

    @property
    def hash(self) -> str:
        """Twelve hex digits that identify the scenario, ignoring the `UNHASHED_KEYS`.

        Input files and the modules that custom classes use are hashed by content, not by path.
        Raises `SettingError` if one cannot be read.
        """
        content = self.model_dump(
            mode="json",
            by_alias=True,
            exclude=UNHASHED_KEYS,
            context=lambda path: hash_file(self.locate(path)),
        )
        if classes := {name: hash_class(cls) for name, cls in self.classes.items()}:
            content["classes"] = classes
        return blake2b(dumps(content).encode(), digest_size=6).hexdigest()

    def hash_inputs(self) -> dict[str, str]:
        """Return a hash of each input file and custom class, by its name in the scenario."""
        paths: dict[str, str] = {}
        self.model_dump(mode="json", context=lambda path: paths.setdefault(path, path))
        files = {path: hash_file(self.locate(path)) for path in paths}
        return files | {name: hash_class(cls) for name, cls in self.classes.items()}
