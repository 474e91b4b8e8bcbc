"""`python -m priomon_sim`."""

import signal

try:
    from priomon_sim.cli.main import main
except KeyboardInterrupt:  # before the command line can handle it: end without a traceback
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.raise_signal(signal.SIGINT)

main()
