"""Plans and builds the simulation of each level."""
