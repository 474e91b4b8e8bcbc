"""Experiments inside an agent.

Nothing here loads the simulator or the results, because hundreds of agents run at once.
"""
