"""What an agent knows about its cluster, and how it keeps and shares that knowledge."""
