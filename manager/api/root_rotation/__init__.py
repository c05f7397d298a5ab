"""Rotation of the root certificate: `rotation_server` serves the request, and has the leader take the steps.

`manager.ca.rotation` decides them. All of a rotation is in the `Cluster` object and in what nodes report, so any
leader continues it.
"""
