"""How requests from outside reach services: routes, who may use them, and the names in DNS.

* `routes`: what follows from having a route.
* `route_logins`: the secret of a login, and its digests.
* `closed_routes`: routes to ports on which tasks do not listen.
* `route_faults`: routes whose requests fail.
* `access`: who may reach published ports and routes.
* `client_rules`: the deny list and the rate limits of routes.
* `address_records`: the records that point names at the nodes.

A route is a field of the service's spec, and travels in the table of the ingress network. As an object of its own, a
deploy or a rollback would have to change two things. Proxies send to tasks, not to virtual addresses, so that they know
which connections lead to a task that is to stop.

All nodes serve all routes, and an older agent drops fields that it does not know. So a new option of routes must be
refused until all nodes know it. Withholding the route from such a node would give its requests to a shorter prefix.
"""
