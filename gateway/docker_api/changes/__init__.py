"""The requests of Docker's API that change the cluster.

`routes` finds the function for a request. Each one translates the request (`covey.docker_json.parse`), and asks the
manager on this host for the change, as `covey` does.

Rules:

* An update is a three-way merge, so settings that Docker's JSON cannot express are kept.
* A request names objects by id, by name or by the beginning of their id (`..filters`), as the read model has them.
"""

from .request import ChangeRequest, DockerAnswer
from .routes import find_handler

__all__ = ["ChangeRequest", "DockerAnswer", "find_handler"]
