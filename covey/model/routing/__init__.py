"""How requests from outside reach services: routes, who may use them, and the names in DNS.

* `routes`: what follows from having a route.
* `route_logins`: the secret of a login, and its digests.
* `closed_routes`: routes to ports on which tasks do not listen.
* `route_faults`: routes whose requests fail.
* `access`: who may reach published ports and routes.
* `client_rules`: the deny list and the rate limits of routes.
* `address_records`: the records that point names at the nodes.
"""
