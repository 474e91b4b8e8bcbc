"""The table of aliases: old import paths and their replacements.

Add an entry whenever you move or rename a module or a public top-level name. Keep each table sorted.
"""

# Old module -> new module. Names of the old module that went elsewhere also need an entry in MOVED_NAMES.
MOVED_MODULES = {
    "priomon_core.announcements": "priomon_core.incidents",
    "priomon_core.codec": "priomon_core.wire",
    "priomon_core.description": "priomon_core.identity",
    "priomon_core.events": "priomon_core.beliefs",
    "priomon_core.former": "priomon_core",
    "priomon_core.homes": "priomon_core.identity",
    "priomon_core.knowledge": "priomon_core",
    "priomon_core.knowledge.filter": "priomon_core.filter",
    "priomon_core.knowledge.holdings": "priomon_core.replica",
    "priomon_core.knowledge.replica": "priomon_core.replica",
    "priomon_core.knowledge.rows": "priomon_core.table",
    "priomon_core.membership": "priomon_core",
    "priomon_core.membership.awareness": "priomon_core.swim",
    "priomon_core.membership.beliefs": "priomon_core.beliefs",
    "priomon_core.membership.claims": "priomon_core.beliefs",
    "priomon_core.membership.detector": "priomon_core.swim",
    "priomon_core.membership.relays": "priomon_core.relays",
    "priomon_core.membership.renewal": "priomon_core.renewal",
    "priomon_core.membership.swim": "priomon_core.swim",
    "priomon_core.membership.watch": "priomon_core.watch",
    "priomon_core.membership.why": "priomon_core.why",
    "priomon_core.notifier": "priomon_core.incidents",
    "priomon_core.outages": "priomon_core.incidents",
    "priomon_core.plugins": "priomon_core.config",
    "priomon_core.release": "priomon_core.identity",
    "priomon_core.strategies": "priomon_core",
    "priomon_core.strategies.base": "priomon_core.strategy",
    "priomon_core.strategies.scuttlebutt": "priomon_core.repair",
    "priomon_core.strategies.tree": "priomon_core.tree",
    "priomon_node.keys": "priomon_node.network.keys",
    "priomon_node.seal": "priomon_node.network.seal",
}

# "module.name" -> "module.name". A module that was split needs no entry above if all of its names are listed here.
MOVED_NAMES = {
    "priomon_core.Former": "priomon_core.compat.MovedModuleFinder",
    "priomon_core.MODULES": "priomon_core.compat.aliases.MOVED_MODULES",
    "priomon_core.NAMES": "priomon_core.compat.aliases.REPLACED_NAMES",
    "priomon_core.missing": "priomon_core.compat.missing_name_error",
}

# Names whose replacement has different fields. Importing one fails with a message that names the replacement.
REPLACED_NAMES = {
    "priomon_core.wire.DeltaFrame": "priomon_core.messages.Delta",
    "priomon_core.wire.DigestFrame": "priomon_core.messages.Digest",
    "priomon_core.wire.News": "priomon_core.messages.Update",
}
