"""What answers calls beside the control API. Each package has one subject, and a `*_server.py` with its handlers.

* `audit` and `status` say how the cluster is; `backup` writes its state to a file.
* `feed` streams the changes of the state, `logs` the output of containers.
* `node_calls` passes `exec`, `cp` and their like on to agents.
* `registries` has the cluster's logins at registries; `remote_access` the certificates of people on other machines.
* `root_rotation` replaces the root certificate.
* `forwarding` passes a call on to the leader, if only the leader can answer it.

These packages may use `manager.control` and everything below it. Only `manager.manager` uses them.
"""
