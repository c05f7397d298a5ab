"""The gateway: HTTP for tools that do not speak Covey's own API. coveyd runs it on every host that has a socket for it.

The `docker` command, Traefik, Prometheus and other clients of Docker's API inspect and change the cluster through it.
It is a process of its own, because such clients ask many times a second and must not delay the manager.

* `docker_service`: puts together the parts for Docker's clients. Without a socket or port for them, none is imported.
* `read_model`: the cluster's state in memory, kept from the managers' change feed.
* `follower`: receives the feed, and makes sure that answers are as fresh as those of `covey`.
* `kept_connection`: the connections to the manager, the agent and coveyd that requests share.
* `docker_api`: Docker's requests, filters and errors. The translation of objects into Docker's JSON is
  `covey.docker_json`, so that other programs can use it, too.
* `builds`: the processes that build images for Docker's clients.
* `v1`: the messages of BuildKit's protocol, generated.
* `dashboard`: `covey dashboard`, which shares the read model but runs on the caller's machine, not under coveyd.
* `callers`: who calls, for the history of services.
* `metrics`: the node's page for Prometheus.
* `http_server`, `tls_transport`: what both servers add to aiohttp, for clients that half-close.
* `tls_port`: the port for Docker's clients on other machines, and its certificate.
* `socket_file`: the socket, and who may open it.

Rules:

* It decides nothing that a manager decides, and imports neither manager nor agent: it asks them by `covey.client`.
  Only builds read files of the agent: skopeo copies their base images from its store.
* Without a quorum, or without a manager on this host, it answers 503, never with outdated data. Only what concerns the
  host itself works everywhere: coveyd answers for that (`docker_api.membership`).
* What it changes, it asks a manager for, like `covey`.
"""
