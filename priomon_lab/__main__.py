"""Provides the entry point of `python -m priomon_lab`."""

from priomon_lab.cli.main import main

if __name__ == "__main__":
    main(prog_name="python -m priomon_lab")
