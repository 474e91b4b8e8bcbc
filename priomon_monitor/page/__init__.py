"""The web page. It is written in Preact, without a build step; start at static/frame/app.js."""

from priomon_node.features import Feature

FEATURE = Feature(serves_page=True)
