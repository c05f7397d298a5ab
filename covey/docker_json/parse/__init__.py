"""Docker's JSON in Covey's specs: the opposite direction of `covey.docker_json`.

`decode` reads JSON by Go's rules into the structs of `covey.docker_json`. The other modules turn these into specs of
`covey.model`. Docker's JSON cannot express all settings of a spec, so an update is a three-way merge (`merge`), which
keeps them. Nothing here does I/O.
"""

from .decode import decode

__all__ = ["decode"]
