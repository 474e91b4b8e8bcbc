"""The table of aliases: old import paths and their replacements.

Add an entry whenever you move or rename a module or a public top-level name. Keep each table sorted.
"""

from priomon_core.compat import aliases_0_1

# Old module -> new module. Names of the old module that went elsewhere also need an entry in MOVED_NAMES.
MOVED_MODULES = {
    **aliases_0_1.MOVED_MODULES,
}

# "module.name" -> "module.name". A module that was split needs no entry above if all of its names are listed here.
MOVED_NAMES = {
    **aliases_0_1.MOVED_NAMES,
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
