"""The certificates of routes: which one serves each host, and how the leader orders them at an ACME CA.

Each host with a route for HTTPS has one `RouteCertificate`, which always has a certificate. It is from a secret
that names the host, or else from the ACME CA. Until that one has come, and without ACME, the cluster's root for routes
signs. A secret that has expired or has the label's value `until-acme` is a *stand-in*: it serves while the CA is asked.
A host below a wildcard route has a copy of the certificate that the CA has issued for the wildcard.
`manager.certificates.runner` runs all this, and `manager.dispatcher.certificate_delivery` sends the result to nodes.

* `authority.py`: the root for routes and the ACME account, and their settings.
* `pem.py`: reads and checks a chain with its key. `own_certificates.py`: those in secrets.
* `planner.py`: gives each host its certificate from a secret or from the root, and removes what is not needed.
* `orders.py`: the state machine of orders. Its effects are the `calls.py` that `io/acme_client.py` makes.
* `dns_zones.py`: the secret with the zones that are proved by DNS. `dns_records.py`: the life of their TXT records.
* `problems.py`: causes and remedies. `status.py`: what users are told.

Times are wall-clock times, because those of certificates are, and because they must outlast the leader.
"""
