"""The control API's requests about the locations of volumes.

The volumes themselves are their agents' business: creating, removing, backing up and restoring are calls to nodes
(`manager.api.node_calls`). What is here reads and changes which copy counts for a slot (`manager.volumes`).
"""
