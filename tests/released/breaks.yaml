# What the last release offered, and the current one no longer does. An entry has:
#
# changelog: words from its line under "When you upgrade" in CHANGELOG.md
# gone:      patterns for the names that the tests miss, by the kind that their failure names
# rewrite:   the upgrade step for the manual's examples and commands, as {old text: new text}
#
# The tests fail on a break that is not listed, and on a listed one that breaks nothing.
- changelog: "`priomon check export` and `check apply` are gone"
  gone: {verbs: ["* check apply", "* check export"]}
  rewrite: {priomon check export: priomon export, priomon check apply: priomon apply}
- changelog: "`orchestrate --open` is gone"
  gone: {verbs: ["*orchestrate --open"]}
