"""What people write as the settings of an agent, and what that means.

Each reader takes a value as written and returns it, or raises a `SettingError` that says what was
expected. YAML is read as text with its place in the file: no scalar is guessed to be a number or a
boolean.
"""

from __future__ import annotations

import math
import re
import warnings
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from ipaddress import IPv6Address, ip_address
from pathlib import Path
from typing import Any, TypeVar, cast

from priomon_core.config import STRATEGIES, PluginKind
from priomon_core.errors import PriomonError, SettingError
from priomon_core.identity import Address, Identity, shorten_name, validate_tag

MAX_FILE_BYTES = 1_000_000  # bytes; settings are text that a person wrote
MAX_REPORTED_PROBLEMS = 20  # mistakes or warnings that are told at a time
# How like a known name a mistyped one is, by `difflib`; known names are less alike, which a test
# sees to.
TYPO_SIMILARITY = 0.82

Result = TypeVar("Result")


class SettingsError(PriomonError, ValueError):
    """Settings are wrong; `problems` has a line for every mistake, with its place and what was
    expected.

    The message has the first few.
    """

    def __init__(self, problems: Iterable[str]) -> None:
        self.problems = tuple(problems)
        super().__init__("\n".join(truncate_problems(self.problems)))


class SettingWarning(UserWarning):
    """Something in the settings is ignored, or should be changed; the message says what, and where
    it stands.
    """


def truncate_problems(lines: Sequence[str]) -> list[str]:
    """The first lines, and how many more there are: a wrong file may have thousands of mistakes."""
    return [
        *lines[:MAX_REPORTED_PROBLEMS],
        *(
            [f"and {len(lines) - MAX_REPORTED_PROBLEMS:,} more"]
            if len(lines) > MAX_REPORTED_PROBLEMS
            else []
        ),
    ]


@dataclass(frozen=True, slots=True)
class RawValue:
    """A value as written, its place ("agent.yaml:3", "flag --bind"), and the folder that paths in
    it are relative to.
    """

    value: str | list[RawValue] | dict[str, RawValue]
    location: str
    folder: Path = Path()


def parse_text(written: RawValue) -> str:
    """One value. Raises `SettingError` for a list, a mapping or nothing."""
    if not isinstance(written.value, str) or not (found := written.value.strip()):
        raise SettingError(
            "expected one value, found "
            f"{'nothing' if isinstance(written.value, str) else 'a list or a mapping'}"
        )
    return found


def parse_number(written: RawValue) -> float:
    """A finite number. Raises `SettingError`."""
    found = parse_text(written)
    try:
        value = float(found)
    except ValueError:
        value = math.nan
    if not math.isfinite(value):
        raise SettingError(f"expected a number, found {found!r}")
    return value


def number_between(lowest: float, highest: float, unit: str) -> Callable[[RawValue], float]:
    """Reads a number from `lowest` to `highest`, in `unit`."""

    def read(written: RawValue) -> float:
        value = parse_number(written)
        if not lowest <= value <= highest:
            raise SettingError(f"expected {lowest:g} to {highest:g} {unit}, found {value:g}")
        return value

    return read


def parse_duration(written: RawValue) -> float:
    """Seconds, from a time such as 90, 90s, 10m, 2h or 1d. Raises `SettingError`."""
    found = re.fullmatch(r"(\d+(?:\.\d+)?)\s*([smhd]?)", parse_text(written).lower())
    if found is None:
        raise SettingError(
            f"expected a time such as 90s, 10m, 2h or 1d, found {parse_text(written)!r}"
        )
    return float(found[1]) * {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400}[found[2]]


def format_megabytes(size: float) -> str:
    """A size such as 10MB or 2.5MB, rounded up."""
    return f"{-(-size // 100_000) / 10:g}MB"


def one_of(*words: str) -> Callable[[RawValue], str]:
    """Reads one of some words, in any case."""

    def read(written: RawValue) -> str:
        if (found := parse_text(written).lower()) not in words:
            raise SettingError(f"expected {', '.join(words[:-1])} or {words[-1]}, found {found!r}")
        return found

    return read


def plugin_name(kind: PluginKind) -> Callable[[RawValue], str]:
    """Reads the name of a class of this kind; a built-in one in any case."""

    def read(written: RawValue) -> str:
        found = parse_text(written)
        name = found.lower() if found.lower() in kind.built_in else found
        kind.resolve(name)
        return name

    return read


def parse_bool(written: RawValue) -> bool:
    """A boolean, also as people write it in environment variables."""
    return one_of("true", "false", "yes", "no", "1", "0")(written) in ("true", "yes", "1")


def parse_path(written: RawValue) -> Path:
    """A path, relative to the settings file."""
    return written.folder / Path(parse_text(written)).expanduser()


def suggest_name(name: str, known: Iterable[str]) -> str:
    """Which of the `known` names somebody meant to type; empty if `parse_node_name` is another one."""
    from difflib import get_close_matches  # costs an agent without mistakes no memory

    close = get_close_matches(name, known := [*known], n=1, cutoff=TYPO_SIMILARITY)
    return next(iter(close or (each for each in known if _is_one_slip(name, each))), "")


def _is_one_slip(name: str, known: str) -> bool:
    """Whether they differ by one letter, or by two neighbours that changed places.

    In short names `difflib` misses that.
    """
    same = next(
        (i for i, (a, b) in enumerate(zip(name, known, strict=False)) if a != b),
        min(len(name), len(known)),
    )
    rest, meant = name[same:], known[same:]
    return rest[1:] in (meant, meant[1:]) or rest in (meant[1:], meant[1::-1] + meant[2:])


def warn_unknown_name(name: str, known: Iterable[str], place: str, what: str) -> None:
    """Warn that a `parse_node_name` in the settings is ignored, since only another release knows
    it. Raises `SettingError` if it is mistyped.

    `what` says what there is none of, such as "setting bindd".
    """
    if meant := suggest_name(name, known):
        raise SettingError(f"there is no {what}; did you mean {meant}?")
    warnings.warn(f"{place}: this release has no {what}", SettingWarning, stacklevel=2)


def read_keys(
    keys: Mapping[str, RawValue], readers: Mapping[str, Callable[[RawValue], Any]], name: str
) -> dict[str, Any]:
    """The values of the keys of an entry called `parse_node_name`.

    Raises `SettingsError` with every mistake.
    """
    found, problems = {}, []
    for key, written in keys.items():
        place = f"{written.location}: {name}.{key}"
        try:
            if key in readers:
                found[key] = readers[key](written)
            else:
                warn_unknown_name(key, readers, place, "such key")
        except SettingError as error:
            problems.append(f"{place}: {error}")
    if problems:
        raise SettingsError(problems)
    return found


def collect_warnings(read: Callable[[], Result], tell: Callable[[str], object]) -> Result:
    """What `read` returns. `tell` gets the warnings."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", SettingWarning)
        found = read()
    for line in truncate_problems([str(each.message) for each in caught]):
        tell(line)
    return found


def read_file(file: Path) -> dict[str, RawValue]:
    """The top-level keys of a YAML file with their values. Raises `SettingsError`."""
    import yaml  # no agent without a file needs it

    class Loader(yaml.BaseLoader):
        def compose_node(self, parent: yaml.Node | None, index: int) -> yaml.Node | None:
            # A few aliases inside each other stand for billions of values, or for themselves.
            if self.check_event(yaml.AliasEvent):
                mark = self.get_mark()
                raise yaml.MarkedYAMLError(problem="expected no aliases", problem_mark=mark)
            return super().compose_node(parent, index)

    problems: list[str] = []

    def place(node: yaml.Node) -> str:
        return f"{file}:{node.start_mark.line + 1}"

    def build(node: yaml.Node) -> RawValue:
        value: str | list[RawValue] | dict[str, RawValue]
        if isinstance(node, yaml.MappingNode):
            value = {}
            for key, item in node.value:
                if not isinstance(key, yaml.ScalarNode):
                    problems.append(
                        f"{place(key)}: expected text as a key, found a list or a mapping"
                    )
                elif key.value in value:
                    problems.append(
                        f"{place(key)}: found the key {key.value} twice, "
                        f"first at {value[key.value].location}"
                    )
                else:
                    built = build(item)
                    value[key.value] = RawValue(built.value, place(key), file.parent)
        elif isinstance(node, yaml.SequenceNode):
            value = [build(item) for item in node.value]
        else:
            value = node.value
        return RawValue(value, place(node), file.parent)

    try:
        with file.open("rb") as opened:
            raw = opened.read(MAX_FILE_BYTES + 1)
        if len(raw) > MAX_FILE_BYTES:
            raise SettingsError(
                [f"{file}: found more than {MAX_FILE_BYTES} bytes, expected settings in YAML"]
            )
        node = yaml.compose(raw.decode(), Loader=Loader)
    except OSError as error:
        raise SettingsError([f"{file}: cannot be read: {error.strerror or error}"]) from None
    except UnicodeDecodeError as error:
        line = raw.count(b"\n", 0, error.start) + 1
        raise SettingsError([f"{file}:{line}: expected UTF-8 text"]) from None
    except yaml.MarkedYAMLError as error:
        at = f":{error.problem_mark.line + 1}" if error.problem_mark else ""
        raise SettingsError([f"{file}{at}: not YAML that is read here: {error.problem}"]) from None
    except (yaml.YAMLError, RecursionError, ValueError, OverflowError) as error:
        raise SettingsError([f"{file}: not YAML: {error}"]) from None
    if node is None:
        return {}
    if not isinstance(node, yaml.MappingNode):
        raise SettingsError(
            [f"{place(node)}: expected keys such as 'bind: 127.0.0.1:7946' at the top"]
        )
    built = build(node).value
    if problems:
        raise SettingsError(problems)
    assert isinstance(built, dict)
    return built


GOSSIP_PORT = 7946
HTTP_PORT = 7947
MAX_CLUSTER_NAME_BYTES = 63  # bytes


def parse_node_name(written: RawValue) -> str:
    return Identity(shorten_name(parse_text(written)), 1, Address("127.0.0.1", 1)).name


def parse_cluster_name(written: RawValue) -> str:
    name = parse_text(written)
    if not name.isprintable() or len(name.encode()) > MAX_CLUSTER_NAME_BYTES:
        raise SettingError(
            f"expected at most {MAX_CLUSTER_NAME_BYTES} bytes of printable characters, "
            f"found {name!r}"
        )
    return name


def parse_address(written: str, default_port: int | None = None, lowest_port: int = 1) -> Address:
    """The address in `host:port` or `[IPv6]:port`; without a port the default one, if there is one.

    Raises `SettingError`.
    """
    # Else somebody forgot the brackets.
    if default_port is not None and not written.endswith(f":{default_port}"):
        with suppress(ValueError):
            return Address(str(IPv6Address(written)), default_port)
    found = re.fullmatch(r"(?:\[([^\[\]]+)\]|([^\[\]:\s/]+))(?::(\d{1,5}))?", written)
    # A port alone would be taken for an address such as 0.0.31.14.
    if found is None or (found[2] or "").isdecimal():
        raise SettingError(
            f"expected host:port, such as 10.0.0.1:{GOSSIP_PORT} or [fd00::1]:{GOSSIP_PORT}, "
            f"found {written!r}"
        )
    port = int(found[3]) if found[3] else default_port
    if port is None:
        raise SettingError(f"expected host:port, found {written!r} without a port")
    if not lowest_port <= port < 65536:
        raise SettingError(
            f"expected a port from {lowest_port} to 65535, found {port} in {written!r}"
        )
    if found[1]:
        try:
            ip_address(found[1])
        except ValueError:
            raise SettingError(f"expected an IPv6 address in the brackets of {written!r}") from None
    return Address(found[1] or found[2], port)


def listen_address(default_port: int) -> Callable[[RawValue], Address]:
    return lambda written: parse_address(parse_text(written), default_port, lowest_port=0)


def optional(word: str, read: Callable[[RawValue], Any]) -> Callable[[RawValue], Any]:
    """As `read`, and None for `word` or nothing."""
    return lambda written: None if written.value in ("", word) else read(written)


def list_of(read: Callable[[str], Any]) -> Callable[[RawValue], tuple[Any, ...]]:
    """A tuple from a list, or from text with commas; `none` is an empty one."""

    def split(written: RawValue) -> Iterable[str]:
        if isinstance(written.value, list):
            return (piece for item in written.value for piece in split(item))
        words = written.value.split(",") if isinstance(written.value, str) else ()
        return (word.strip() for word in words if word.strip() not in ("", "none"))

    return lambda written: tuple(dict.fromkeys(read(piece) for piece in split(written)))


def parse_tag(written: str) -> str:
    name, is_pair, value = written.partition("=")
    if not is_pair:
        raise SettingError(f"tag {written!r}: expected a name and a value, such as role=db")
    return f"{name.strip()}={validate_tag(name.strip(), value.strip())}"


def parse_tags(written: RawValue) -> tuple[str, ...]:
    """From words such as role=db, or in a file also from a mapping."""
    if isinstance(written.value, dict):
        return tuple(
            parse_tag(f"{name}={parse_text(value)}") for name, value in written.value.items()
        )
    return cast(tuple[str, ...], list_of(parse_tag)(written))


def small_count(what: str, least: int = 1) -> Callable[[RawValue], int]:
    def read(written: RawValue) -> int:
        if not re.fullmatch(r"[1-9]\d?", found := parse_text(written)) or int(found) < least:
            raise SettingError(f"expected {least} to 99 {what}, found {found!r}")
        return int(found)

    return read


def parse_megabytes(written: RawValue) -> float:
    found = re.fullmatch(r"(\d+(?:\.\d+)?) ?([MG])B", parse_text(written), re.IGNORECASE)
    if found is None or not (megabytes := float(found[1]) * (1000 if found[2] in "gG" else 1)):
        raise SettingError(f"expected a size such as 100 MB or 1 GB, found {parse_text(written)!r}")
    return megabytes


def parse_data_budget(written: RawValue) -> int:
    """Bytes a month."""
    found = re.fullmatch(r"(\d+(?:\.\d+)?) ?([kMG])B/month", parse_text(written), re.IGNORECASE)
    budget = (
        round(float(found[1]) * {"k": 1e3, "m": 1e6, "g": 1e9}[found[2].lower()]) if found else 0
    )
    if not budget:
        raise SettingError(
            f"expected an amount such as 10MB/month or 1GB/month, found {parse_text(written)!r}"
        )
    return budget


def parse_strategy(written: RawValue) -> str:
    from priomon_core.strategy import (
        needs_streams,  # only a strategy that is named has to be looked at
    )

    name = plugin_name(STRATEGIES)(written)
    if needs_streams(name):
        raise SettingError(
            f"found {name}, which agents do not speak; expected another, such as tree"
        )
    return name


@lru_cache(maxsize=64)  # every second for the same address
def is_loopback(host: str) -> bool:
    """Whether `host` can be reached from this machine only."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


OPTIONAL_PATH = optional("none", parse_path)
