"""The control API for one-off tasks (`covey.model.one_offs`). Their states: `covey.model.containers.container_lifecycle`.

* `changes`: creates and starts their tasks. No other code does, unless there is a restart policy.
* `host_ports`: refuses a start while a port of the node is taken.
* `updates`: changes one while it runs.
* `leases`: until when the leader waits to hear from their callers.
* `one_off_server`: serves the requests, and removes the tasks whose leases have ended.
"""
