"""Answers BuildKit's protocol as far as buildx needs it to build a Dockerfile. `gateway.builds` builds it.

A client upgrades two connections to gRPC. On `/grpc` it orders the build. On `/session` it is the server, of its files,
secrets and logins.

* `upgrades` takes both connections.
* `control` answers the calls on the first. `solve` runs a build: `options` reads it, and `progress` shows its steps.
* `sessions` makes the calls on the second. `file_sync` turns a client's folder into an archive.

Whoever may build gets the upgrades, also on a worker: buildx takes a refusal as a reason to pull BuildKit's image and
run it. Docker does not promise this protocol to other servers, so `make clients` builds with an old buildx and with the
newest.
"""

from .upgrades import BuildkitUpgrades

__all__ = ["BuildkitUpgrades"]
