"""The settings of an agent: each with its unit, default and reason, and with the place where its
value was written.

Flags win over environment variables, and these over a YAML file. A value is text in all three and
has one reader, so `off` or `7946` mean the same everywhere. All mistakes are reported at once.
"""

from __future__ import annotations

import re
import socket
import warnings
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, fields
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from priomon_core.config import DETECTORS, SECOND, DetectionSettings, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.identity import Address, format_description, is_plain_name, shorten_name
from priomon_core.metrics import BUILT_IN, Metric
from priomon_node.network.keys import VARIABLES as KEY_VARIABLES
from priomon_node.settings import deprecated
from priomon_node.settings import values as read
from priomon_node.settings.rules import BUILT_IN_RULES as RULES
from priomon_node.settings.rules import Rule
from priomon_node.settings.values import (
    GOSSIP_PORT,
    HTTP_PORT,
    RawValue,
    SettingsError,
    SettingWarning,
    is_loopback,
    parse_address,
    warn_unknown_name,
)

if TYPE_CHECKING:
    from priomon_node.alerts.channel import Channel
    from priomon_node.measure.custom import MetricSource

PREFIX = "PRIOMON_"
# Secrets; what verbs read; see priomon_core/__init__.py and setup.py.
OTHER_VARIABLES = (
    *KEY_VARIABLES,
    "PRIOMON_CONFIG",
    "PRIOMON_URL",
    "PRIOMON_CA_FILE",
    "PRIOMON_PURE",
    "PRIOMON_COMPILE",
)
# Kubernetes sets such variables in every container for each service, also for one called priomon or
# priomon-agents.
KUBERNETES = re.compile(r"PRIOMON_(\w+_)?(SERVICE_(HOST|PORT\w*)|PORT(_\d+_(TCP|UDP|SCTP)\w*)?)")


def _setting(
    default: str, unit: str, read: Callable[[RawValue], Any], reason: str, /, **other: Any
) -> Any:
    """A field with its documentation and its reader, which also reads the default, unless there is
    an `other` one.
    """
    documented = {"default": default, "unit": unit, "reason": reason, "read": read}
    return field(**(other or {"default": read(RawValue(default, "default"))}), metadata=documented)


def _by(module: str, function: str) -> Callable[[RawValue], Any]:
    """Reads by a function of a module that only agents with such a setting need."""
    return lambda written: getattr(import_module(f"priomon_node.{module}"), function)(written)


def _from_core(core_settings: Any, name: str, unit: str, read: Callable[[RawValue], Any]) -> Any:
    """A field with the default and the reason that the core gives it; its times are in ns, those of
    an agent in seconds.
    """
    (core,) = (each for each in fields(core_settings) if each.name == name)
    default: Any = core.default
    if unit == "s":
        default /= SECOND
    return _setting(str(default), unit, read, core.metadata["reason"], default=default)


@dataclass(frozen=True, slots=True)
class AgentSettings:
    """All settings. Times are seconds, as people write them; `gossip`, `detection` and
    `sample_interval` give nanoseconds.
    """

    name: str = _setting(
        "the host's name",
        "",
        read.parse_node_name,
        "Name of this node, unique in the cluster; a restart keeps it.",
        default_factory=lambda: shorten_name(socket.gethostname()),
    )
    tags: tuple[str, ...] = _setting(
        "none",
        "names",
        read.parse_tags,
        (
            "What this machine is, such as role=db,rack=3. Tags choose machines for alerts and "
            "work, and label series."
        ),
    )
    cluster: str = _setting(
        "priomon",
        "",
        read.parse_cluster_name,
        "Name of the cluster; nodes of other clusters are ignored.",
    )
    bind: Address = _setting(
        f"127.0.0.1:{GOSSIP_PORT}",
        "host:port",
        read.listen_address(GOSSIP_PORT),
        "Where to gossip. Loopback until a key is set, because anyone who reaches this port can "
        "take part; [::1]:7946 for IPv6, "
        "0.0.0.0:7946 for all interfaces, [::]:7946 for all with IPv4 and IPv6, "
        "port 0 for any free one.",
    )
    advertise: Address | None = _setting(
        "bound",
        "host:port",
        read.optional("bound", lambda written: parse_address(read.parse_text(written))),
        (
            "Where others reach this node, if it does not find out by itself: "
            "behind a NAT or a published port."
        ),
    )
    seeds: tuple[Address, ...] = _setting(
        "none",
        "host:port",
        read.list_of(lambda seed: parse_address(seed, GOSSIP_PORT)),
        (
            "Nodes through which this one joins; one that answers is enough. "
            "A name stands for all its addresses, so a service's will do."
        ),
    )
    key_file: Path | None = _setting(
        "none",
        "file",
        read.OPTIONAL_PATH,
        "File of the cluster's keys, one per line; PRIOMON_KEY or PRIOMON_KEYS do as well.",
    )
    insecure: bool = _setting(
        "false",
        "",
        read.parse_bool,
        (
            "Gossip beyond loopback without a key, though not at a public address: "
            "anyone who can reach the port can read and forge data."
        ),
    )
    http: Address | None = _setting(
        f"127.0.0.1:{HTTP_PORT}",
        "host:port",
        read.optional("off", read.listen_address(HTTP_PORT)),
        "Where the HTTP API and Prometheus' /metrics are served; off serves none.",
    )
    http_token_file: Path | None = _setting(
        "none",
        "file",
        read.OPTIONAL_PATH,
        (
            "File of tokens, one per line. HTTP clients must send one as a bearer token, "
            "and may then read."
        ),
    )
    http_command_token_file: Path | None = _setting(
        "none",
        "file",
        read.OPTIONAL_PATH,
        (
            "File of tokens that also allow commands, such as `leave`. Without it, "
            "HTTP clients can only read."
        ),
    )
    http_tls_certificate: Path | None = _setting(
        "none", "file", read.OPTIONAL_PATH, "Certificate for HTTPS in PEM, followed by its chain."
    )
    http_tls_key: Path | None = _setting(
        "none",
        "file",
        read.OPTIONAL_PATH,
        "Private key of that certificate, in PEM and without a password.",
    )
    state_dir: Path | None = _setting(
        "none",
        "folder",
        read.OPTIONAL_PATH,
        "Folder where peers and the last generation are remembered across restarts.",
    )
    history: float | None = _setting(
        "100 MB",
        "size",
        read.optional("off", read.parse_megabytes),
        (
            "Room in `state_dir` for what all nodes published; the oldest data goes first. "
            "off keeps none."
        ),
    )
    period: float = _setting(
        "1.0",
        "s",
        read.number_between(0.02, 3600, "s"),
        "Time between two rounds: halving it halves the lag and doubles the bytes.",
    )
    fanout: int = _setting(
        "1",
        "peers",
        read.small_count("peers"),
        (
            "Peers contacted per round: two cost twice the bytes of one and save a third of the "
            "rounds."
        ),
    )
    strategy: str = _from_core(GossipSettings, "strategy", "", read.parse_strategy)
    flushes: int = _from_core(
        GossipSettings, "flushes", "per round", read.small_count("flushes a round")
    )
    repair: int = _from_core(GossipSettings, "repair", "rounds", read.small_count("rounds"))
    hot: int = _from_core(GossipSettings, "hot", "pushes", read.small_count("pushes"))
    degree: int = _from_core(GossipSettings, "degree", "links", read.small_count("links", 2))
    data: int | None = _setting(
        "off",
        "amount",
        read.optional("off", read.parse_data_budget),
        (
            "What this node may send and receive on a metered line, such as 10MB/month. "
            "Values get older the less it is; alarms do not wait."
        ),
    )
    sample_every: float | None = _setting(
        "period",
        "s",
        read.optional("period", read.number_between(0.02, 3600, "s")),
        "Time between two samples of this machine.",
    )
    detector: str = _from_core(DetectionSettings, "detector", "", read.plugin_name(DETECTORS))
    probe_timeout: float = _from_core(
        DetectionSettings, "probe_timeout", "s", read.number_between(0.001, 3600, "s")
    )
    suspicion: int = _from_core(
        DetectionSettings, "suspicion", "periods", read.small_count("periods")
    )
    tombstone: float = _from_core(
        DetectionSettings, "tombstone", "s", read.number_between(1, 10_000_000, "s")
    )
    metrics: tuple[Metric | MetricSource, ...] = _setting(
        ", ".join(metric.name for metric in BUILT_IN),
        "",
        _by("measure.custom", "read_metrics"),
        (
            "Changes of built-in metrics, those that agents find by themselves, and custom ones, "
            "by name. Every node may have its own."
        ),
        default=BUILT_IN,
    )
    disable: tuple[str, ...] = _setting(
        "none",
        "names",
        read.list_of(str),
        "Metrics that this node does not measure; it still shows those of others.",
    )
    alerts: tuple[Rule, ...] = _setting(
        ", ".join(rule.name for rule in RULES),
        "",
        _by("settings.rules", "read_rules"),
        (
            "Changes of built-in rules and rules of your own, by name. "
            "`priomon alerts notify` sets channels for all machines."
        ),
        default=RULES,
    )
    notify: tuple[Channel, ...] = _setting(
        "none",
        "channels",
        _by("alerts.channel", "read_channels"),
        "Who is told of alerts, such as ntfy:TOPIC, https://URL, "
        "smtps://USER:PASSWORD@SERVER or command:PROGRAM; or file:PATH with one of "
        "them per line, where passwords are safe. All nodes should have the same.",
        default=(),
    )
    scope: str = _setting(
        "auto",
        "",
        read.one_of("auto", "machine"),
        "auto measures cpu and memory of the container where cgroups limit it, "
        "else of the machine; machine always of the machine, "
        "for an agent that watches its host from inside a limited container.",
    )
    interfaces: tuple[str, ...] | None = _setting(
        "auto",
        "names",
        read.optional("auto", read.list_of(str)),
        "Network interfaces whose traffic is measured. auto takes the network cards, "
        "or in a container the interface of the default "
        "route, so that traffic over bridges, bonds and VLANs counts once.",
    )
    log_format: str = _setting(
        "text",
        "",
        read.one_of("text", "json", "brief"),
        (
            "text has a line for everything, json an object per line for machines, "
            "brief only what happens to machines, for people."
        ),
    )
    log_level: str = _setting(
        "info",
        "",
        read.one_of("debug", "info", "warning", "error"),
        "The least severe messages that are logged.",
    )

    @property
    def declared(self) -> tuple[Metric, ...]:
        """Every metric of this node, in the order in which its values are sampled and sent."""
        return tuple(entry if isinstance(entry, Metric) else entry.metric for entry in self.metrics)

    @property
    def about(self) -> str:
        """What the node says of itself. Raises `SettingError` if that is too long."""
        return format_description(
            self.declared, dict(tag.split("=", 1) for tag in self.tags), budget=self.data or 0
        )

    @property
    def custom(self) -> tuple[MetricSource, ...]:
        """The custom metrics that this node measures."""
        sources = (entry for entry in self.metrics if not isinstance(entry, Metric))
        return tuple(source for source in sources if source.metric.name not in self.disable)

    @property
    def gossip(self) -> GossipSettings:
        """The settings of the protocol."""
        return GossipSettings(**self._shared_with(GossipSettings))

    @property
    def detection(self) -> DetectionSettings:
        """How the node finds out who is alive."""
        return DetectionSettings(**self._shared_with(DetectionSettings))

    def _shared_with(self, core_settings: Any) -> dict[str, Any]:
        """The settings that the core knows by the same names, with its unit of time."""
        names = {each.name for each in fields(core_settings)}
        values = {
            each.name: (getattr(self, each.name), each.metadata["unit"])
            for each in fields(self)
            if each.name in names
        }
        return {
            name: round(value * SECOND) if unit == "s" else value
            for name, (value, unit) in values.items()
        }

    @property
    def sample_interval(self) -> int:
        """Nanoseconds between two samples."""
        return round((self.period if self.sample_every is None else self.sample_every) * SECOND)


READERS: dict[str, Callable[[RawValue], Any]] = {
    each.name: each.metadata["read"] for each in fields(AgentSettings)
}
FILE_ONLY = ("metrics", "alerts")  # mappings, which neither a flag nor a variable can hold
# A flag may be repeated, besides holding commas.
REPEATABLE = ("seeds", "disable", "notify", "tags")


def load(
    flags: Mapping[str, object],
    environment: Mapping[str, str],
    file: Path | None = None,
    preset: Mapping[str, str] | None = None,
) -> tuple[AgentSettings, dict[str, str]]:
    """The settings, and where the value of each was written: "flag --bind", "environment
    PRIOMON_BIND", "agent.yaml:3" or "default".

    `flags` are by name of their field; None and () mean that a flag was not given. An empty
    variable counts as none. `preset` has other defaults. Raises `SettingsError` with every mistake.
    What another release has is ignored, with a `SettingWarning`.
    """
    problems: list[str] = []
    written = {name: RawValue(value, "default") for name, value in (preset or {}).items()}
    try:
        written |= _by_present_name(read.read_file(file)) if file else {}
    except SettingsError as error:
        problems += error.problems
    written |= _by_present_name(_from_environment(environment))
    written |= {
        name: _from_flag(name, value)
        for name, value in flags.items()
        if value is not None and value != ()
    }
    values: dict[str, Any] = {}
    for name, entry in written.items():
        try:
            if name in READERS:
                values[name] = READERS[name](entry)
            elif gone := deprecated.SETTINGS.get(name):
                warnings.warn(
                    f"{entry.location}: {name} is no setting any more; {gone}",
                    SettingWarning,
                    stacklevel=2,
                )
            else:
                warn_unknown_name(name, READERS, entry.location, f"setting {name}")
        except SettingsError as error:
            problems += error.problems
        except SettingError as error:
            problems.append(f"{entry.location}: {name + ': ' if name in READERS else ''}{error}")
    settings = AgentSettings(**values)
    if not is_plain_name(settings.name):
        text = (
            f"a shell may misread the name {settings.name!r}, "
            "so `pick` and the Tab key leave this machine out"
        )
        advice = (
            "choose one of letters, digits and . _ - @ : [ ], which begins with a letter or digit"
        )
        warnings.warn(f"{text}; {advice}", SettingWarning, stacklevel=2)
    if (
        file
        and "notify" in written
        and written["notify"].location.startswith(f"{file}:")
        and _is_exposed(file, settings.notify)
    ):
        advice = "move it into a file of its own, and write `notify: file:PATH` here"
        warnings.warn(
            f"{written['notify'].location}: notify has a password that others can read; {advice}",
            SettingWarning,
            stacklevel=2,
        )
    for channel in settings.notify:
        if fault := channel.config_error():
            warnings.warn(
                f"{written['notify'].location}: notify: nobody is told through {channel}: {fault}",
                SettingWarning,
                stacklevel=2,
            )
    if "name" not in written and settings.name.partition(".")[0] == "localhost":
        problems.append(
            f"name: this machine is called {settings.name}, as many are; "
            "give the node a name of its own with --name"
        )
    origins = {name: written[name].location if name in written else "default" for name in READERS}
    problems += (
        f"{origins[name]}: {name}: {message}"
        for name, message in _contradictions(settings, environment)
    )
    if problems:
        raise SettingsError(problems)
    return settings, origins


def _is_exposed(file: Path, channels: Iterable[Channel]) -> bool:
    """Whether others can read a file with these channels, and one of them has a password."""
    return bool(file.stat().st_mode & 0o044) and any(
        urlsplit(channel.target).password for channel in channels
    )


def _from_environment(environment: Mapping[str, str]) -> dict[str, RawValue]:
    found: dict[str, RawValue] = {}
    for name, value in environment.items():
        if (
            value
            and name.startswith(PREFIX)
            and name not in OTHER_VARIABLES
            and not KUBERNETES.fullmatch(name)
        ):
            found[name.removeprefix(PREFIX).lower()] = RawValue(value, f"environment {name}")
    return found


def _by_present_name(written: Mapping[str, RawValue]) -> dict[str, RawValue]:
    """Settings that had other names, by those of today."""
    renamed = {
        name: now
        for name, now in deprecated.SETTINGS.items()
        if not isinstance(now, deprecated.Removed)
    }
    return {renamed.get(name, name): value for name, value in written.items()}


def _from_flag(name: str, value: object) -> RawValue:
    place = f"flag --{name.replace('_', '-')}"
    if isinstance(value, tuple):
        return RawValue([RawValue(str(each), place) for each in value], place)
    return RawValue(str(value), place)


def _contradictions(
    settings: AgentSettings, environment: Mapping[str, str]
) -> Iterable[tuple[str, str]]:
    """Values that are valid but do not fit each other, as (setting, what to do)."""
    has_key = settings.key_file is not None or any(environment.get(name) for name in KEY_VARIABLES)
    if not (has_key or settings.insecure or is_loopback(settings.bind.host)):
        problem = (
            f"{settings.bind.host} can be reached from other machines, but there is no key, "
            "so anyone could join and forge data"
        )
        yield (
            "bind",
            (
                f"{problem}; make one with `priomon keygen` and name it with key_file, "
                "or accept that with insecure"
            ),
        )
    if settings.data and settings.strategy != "tree":
        yield (
            "data",
            f"only the strategy tree keeps to a budget, and this agent has {settings.strategy}",
        )
    has_token = settings.http_token_file or settings.http_command_token_file or has_key
    if settings.http and not (has_token or is_loopback(settings.http.host)):
        yield (
            "http",
            (
                f"{settings.http.host} can be reached from other machines, "
                "but there is neither a key nor a token; see key_file"
            ),
        )
    match settings.http_tls_certificate, settings.http_tls_key:
        case Path(), None:
            yield "http_tls_certificate", "a certificate needs its key; name that with http_tls_key"
        case None, Path():
            yield "http_tls_key", "a key needs its certificate; name that with http_tls_certificate"
    names = [metric.name for metric in settings.declared]

    def is_known(name: str) -> bool:
        from priomon_node.measure.samples import find_known_metric  # few agents name one

        return name in names or find_known_metric(name) is not None

    for name in settings.disable:
        if not is_known(name):
            try:
                warn_unknown_name(name, names, f"disable: {name}", f"metric {name}")
            except SettingError as error:
                yield "disable", str(error)
    for rule in settings.alerts:
        # Else another node may have it.
        if (
            rule.metric
            and not is_known(rule.metric)
            and (meant := read.suggest_name(rule.metric, names))
        ):
            yield "alerts", f"{rule.name}: there is no metric {rule.metric}; did you mean {meant}?"
    try:
        settings.about  # noqa: B018
    except SettingError as error:
        yield "metrics", str(error)


def to_json_value(value: object) -> str | int | float | bool | list[Any] | None:
    """A setting's value as JSON holds it, in the form in which it is written."""
    if isinstance(value, Address):
        return str(value)
    if isinstance(value, tuple):
        return [to_json_value(each) for each in value]
    if isinstance(value, Metric):
        return f"{value.name} ({value.unit}, bound {value.bound:g})"
    return value if value is None or isinstance(value, bool | int | float) else str(value)
