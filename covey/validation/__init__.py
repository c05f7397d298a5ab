"""Checks specs by themselves, without a cluster. Managers check all that they store, and stack files are checked early.

* `validate` checks the specs of services and nodes; `containers`, `placement`, `rollouts` and `one_offs` check parts.
* `host_names` says which server needs a fixed host name. `void_settings` refuses protections that would not hold.
* `networks` checks a network's spec: `ipam` its subnets, `macvlan` what is special to macvlan and ipvlan networks.
* Every error (`errors`) names the field, the value and what to do.
"""
