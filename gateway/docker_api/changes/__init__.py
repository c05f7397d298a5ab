"""The requests of Docker's API that change the cluster.

`routes` finds the function for a request. Each one translates the request (`covey.docker_json.parse`), and asks the
manager on this host for the change, as `covey` does.

Rules:

* An update is a three-way merge, so settings that Docker's JSON cannot express are kept.
* A request names objects by id, by name or by the beginning of their id (`..filters`), as the read model has them.
* The managers first confirm that the read model is up to date, except for the handlers in `UNCONFIRMED`: these leave
  it to the leader to refuse what was outdated, and then read again.
"""

from .request import ChangeRequest, DockerAnswer
from .routes import find_handler
from .services import UNCONFIRMED

__all__ = ["UNCONFIRMED", "ChangeRequest", "DockerAnswer", "find_handler"]
