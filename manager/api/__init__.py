"""What answers calls beside the control API, one subject each.

`manager.control` has the calls that change or show services, stacks, networks, volumes, files, nodes and the cluster's
settings: each is a transaction on the store, or a read of it. What streams, keeps keys, or talks to other managers,
agents or registries is here. A subject is one module, or a package with a `*_server.py` if it also has pure code.

* `status` says how the cluster is; `autoscaling` what the autoscaler has calculated.
* `feed` streams the changes of the state, `logs` the output of containers.
* `node_calls` passes `exec`, `cp` and their like on to agents.
* `registries` asks registries, and has the cluster's logins there.
* `autolock` has the unlock key, `remote_access` the certificates of people.
* `pipelines` keeps the calls of a pipeline within its stack.
* `forwarding` passes a call on to the leader, if only the leader can answer it.

All of this may use `manager.control` and everything below it. The leader's loops are not here, but in the packages of
their subjects, which may use this one.
"""
