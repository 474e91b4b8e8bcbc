"""Type aliases that several parts of the agent share."""

from typing import Any

Json = dict[str, Any]  # a JSON object
