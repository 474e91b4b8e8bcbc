"""The web page. It is written in Preact, without a build step; start at static/frame/app.js."""

from priomon_node.features import Command, Feature, Heading

FEATURE = Feature(
    commands=(Command("priomon_monitor.page.commands:login", Heading.SET_UP),), serves_page=True
)
