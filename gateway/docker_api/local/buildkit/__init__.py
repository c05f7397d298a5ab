"""Answers BuildKit's protocol as far as buildx needs it to build a Dockerfile. `gateway.builds` builds it (ADR 53).

A client upgrades two connections to gRPC. On `/grpc` it orders the build. On `/session` it is the server, of its files,
secrets and logins.

* `upgrades` takes both connections.
* `control` answers the calls on the first. `solve` runs a build: `options` reads it, and `progress` shows its steps.
* `sessions` makes the calls on the second. `file_sync` turns a client's folder into an archive.
"""

from .upgrades import BuildkitUpgrades

__all__ = ["BuildkitUpgrades"]
