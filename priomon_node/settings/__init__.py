"""The settings of an agent: their definitions, parsers and deprecated names."""
