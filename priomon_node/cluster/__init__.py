"""An agent's view of its cluster, and the state that it saves and shares with other machines."""
