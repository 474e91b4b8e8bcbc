"""What runs leave behind: the store, the measures, the plots, the report.

Simulated and live runs share all of it.
"""

import priomon_core as priomon_core  # installs the import hooks for the paths of earlier releases
