"""The entry point of `python -m priomon_sim`."""

import signal

try:
    from priomon_sim.cli.main import main
except KeyboardInterrupt:  # Ctrl-C during the import: exit without a traceback
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.raise_signal(signal.SIGINT)

main()
