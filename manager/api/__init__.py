"""What answers calls beside the control API, one subject each.

`manager.control` has the calls that change or show services, stacks, networks, volumes, files, nodes and the cluster's
settings: each is a transaction on the store, or a read of it. What streams, keeps keys, or talks to other managers,
agents, registries or a CA is here. A subject is one module, or a package with a `*_server.py` if it also has pure code.

* `audit` and `status` say how the cluster is; `autoscaling` what the autoscaler has calculated.
* `backup` writes the state to a file. `feed` streams its changes, `logs` the output of containers.
* `node_calls` passes `exec`, `cp` and their like on to agents; `images` the images that the cluster keeps.
* `standbys` keeps the standby copies of volumes, `address_records` the records in DNS that point at the nodes.
* `encryption` tries the tunnels between nodes, and switches all networks to them.
* `registries` asks registries, and has the cluster's logins there.
* `autolock`, `certificates` (of routes), `remote_access` (of people) and `root_rotation` have keys and certificates.
* `pipelines` keeps the calls of a pipeline within its stack.
* `forwarding` passes a call on to the leader, if only the leader can answer it.

All of this may use `manager.control` and everything below it. Only `manager.manager` uses it.
"""
