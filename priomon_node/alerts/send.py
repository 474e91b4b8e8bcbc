"""Starts the sender for agents of 0.1.0 to 0.3.0 that still run after their package was upgraded.

They run this module, and name channel functions in it. aliases.toml forwards those names.
"""

from priomon_node.alerts.delivery.send import main

if __name__ == "__main__":
    main()
