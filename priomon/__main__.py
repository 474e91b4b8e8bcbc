"""`python -m priomon`, and the entry points of the installed commands."""

from priomon_node.__main__ import run_command


def main() -> None:
    """The command `priomon`."""
    run_command("priomon.command", "priomon")


def sim() -> None:
    """The command `priomon-sim` of the first release."""
    run_command("priomon_sim.cli.main")


if __name__ == "__main__":
    main()
