"""Runs a sweep on real nodes.

A live sweep is an ordinary one with one more axis, `mode`. Each point of the file becomes a live
point and its *twin*, which simulates the same run afterwards. The two are separate runs of the
sweep, so an interruption of the twin does not cost the live run.
"""
