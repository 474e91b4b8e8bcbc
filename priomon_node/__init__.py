"""An agent: one machine of the cluster, in real time."""

import priomon_core as priomon_core  # installs the import hooks for the paths of earlier releases
