"""The search for the cheapest settings that meet given goals."""
