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

Why it is built this way:

* The root for routes is not that of the nodes: people put it into browsers, and it signs whatever name a route has.
* Each host has its own certificate, or one name that points elsewhere would hold up all others.
* An order's key, its URL and its TXT records are committed before they are used, so any leader can go on or clean up.
  lego, certbot and the `acme` package's own loop keep an order in one process.
* Challenges are answered without state. Tokens for each order would have to wait for every node.
* Keys travel in the agents' sessions. If agents fetched them, each renewal would cost a TLS connection for each node.
* Zones are listed, never guessed, so Lexicon's providers are loaded by its private module `discovery`. RFC 2136 goes by
  dnspython, because Lexicon's provider ignores the server's response code.
* There is no default CA: a test could reach it by mistake, and its terms would be agreed to unnamed.
"""
