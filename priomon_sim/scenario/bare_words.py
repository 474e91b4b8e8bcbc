"""Sections that can be written as one word, such as `topology: ring` and `cpu: critical`.

Unlike a `Shorthand`, the word is expanded in the parsed file, so that `--set` and sweeps can still
change the section's other keys.
"""

from typing import Any

SECTIONS_WITH_KINDS = ("topology", "workload")


def expand_bare_words(settings: dict[str, Any]) -> None:
    """Replace each word that stands for a section with that section."""
    for section in SECTIONS_WITH_KINDS:
        kind = settings.get(section)
        if isinstance(kind, str) and kind.lower() != "none":
            settings[section] = {"kind": kind}
    groups = settings.get("groups")
    for owner in (settings, *(groups.values() if isinstance(groups, dict) else ())):
        _expand_priorities(owner)


def _expand_priorities(owner: Any) -> None:
    if isinstance(owner, dict) and isinstance(metrics := owner.get("metrics"), dict):
        for name, priority in metrics.items():
            if isinstance(priority, str):
                metrics[name] = {"priority": priority}


def allow_bare_words(schema: dict[str, Any]) -> None:
    """Add the words to the JSON Schema of scenarios."""
    models, sections = schema["$defs"], schema["properties"]
    for section in SECTIONS_WITH_KINDS:
        union, *_ = sections[section].get("anyOf", [sections[section]])
        kinds = [
            kind
            for kind, reference in union["discriminator"]["mapping"].items()
            if {*models[reference.rpartition("/")[2]].get("required", ())} <= {"kind"}
        ]
        union["oneOf"].append({"enum": kinds})
    priorities = {"enum": models["MetricSettings"]["properties"]["priority"]["enum"]}
    for metrics in (sections["metrics"], models["NodeGroup"]["properties"]["metrics"]):
        metrics["additionalProperties"] = {"anyOf": [metrics["additionalProperties"], priorities]}
