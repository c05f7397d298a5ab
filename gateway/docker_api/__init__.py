"""Docker's API for clusters (Engine API 1.24 to 1.50).

A request goes through `versions` (`/v1.43/services`), then to `reading`, which answers from the read model with
`filters`, or to `changes`, which asks the manager for a change. `local` asks the agent about what is on this
node, such as its containers. `membership` asks coveyd: what this host is, and `docker swarm init`, `join` and `leave`.
`registries` asks registries about images and logins. `streams` sends events and logs. `refusals` names the
command for what is not served, and `read_only` has what viewers and the socket that only reads may get.
`compose_guard` keeps `docker compose` from what belongs to stacks.

Rules, because clients depend on them:

* The content type of JSON is exactly `application/json`; Docker's client compares the whole header.
* An object is found by its id, then by its name, then by the beginning of its id.
* Errors have Docker's status codes and the body `{"message": "..."}` (`errors`).
"""
