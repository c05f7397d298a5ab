"""Switches a running cluster to encrypted networks and back, and tries the tunnels between its nodes.

A trial (`tunnel_trial`) stores nothing: each node builds tunnels beside its networks, and probes them. The switch
(`encryption_server`) is then one transaction. So whatever fails, either nothing has changed, or every node follows as
soon as it hears from a manager. A node replaces its VXLAN devices, and nothing passes between two until both have.
"""
