"""The settings of an agent: what there is, how people write it, and the names that it had in
earlier releases.
"""
