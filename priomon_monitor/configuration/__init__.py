"""The cluster's whole configuration as one document, for `priomon export` and `priomon apply`.

    section.py       the interface that a feature implements for each kind of configuration
    plan.py          validates changes, and makes them
    document.py      reads a document into a plan
    names.py         the names and dependencies of checks and heartbeats; cycles.py checks those
    service.py       the only way to change the configuration, from a command, the page or a file
    completeness.py  decides whether this agent has all of the configuration
    schema.py        the JSON schema of a document
    options.py       the options of a command, from fields (priomon_node/settings/fields.py)
    file.py          reads and writes YAML files; only the command line uses it

docs/guides/configure-cluster.md describes the document.
"""

from priomon_node.features import Command, Feature, Heading

ENCRYPTION_PURPOSE = "configuration export"  # see `Keyring.encrypt`
FORMAT_VERSION = 1  # of a document; one without the key `version` has version 1

FEATURE = Feature(
    commands=(
        Command("priomon_monitor.configuration.commands:export", Heading.MAINTAIN, position=-1),
        Command("priomon_monitor.configuration.commands:apply", Heading.MAINTAIN, position=-1),
    ),
)
