"""Networks: their options and addresses, and the tables that managers send to agents.

* `network_options`: drivers and their options.
* `predefined`: the networks that every node has.
* `addressing`: the addresses of endpoints.
* `fixed_addresses`: addresses that a spec names.
* `tables`: what agents are told about a network.
* `changes`: the differences between two versions of a table.
* `encryption`: what protects the traffic between nodes.
* `tunnels`: the addresses and keys of tunnels.
"""
