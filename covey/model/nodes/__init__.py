"""Nodes: how their processes are configured, and what can be wrong with them.

* `node_config`: what coveyd passes to its processes.
* `conditions`: what agents report as wrong.
* `address_conditions`: the conditions of a host that has lost an address.
* `node_troubles`: since when a node is down, or has a condition.
* `refused_nodes`: hosts that get no session.
* `past_agents`: what the last agent of a node has done with its data.
"""
