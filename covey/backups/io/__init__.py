"""Runs restic: `restic` for one repository, and `catalog` for all series of a destination.

Every call has a time limit, and no restic outlives the call or the process that has started it.
"""
