"""What belongs to the projects of Compose's own client, `docker compose`. Pure.

Such a project consists of single containers, and is no stack. But both call their networks and volumes `NAME_KEY`, and
use what they find under such a name. So they are kept apart: see `gateway.docker_api.compose_guard` for the other half.
"""

from collections.abc import Mapping
from typing import Final

PROJECT_LABEL: Final = "com.docker.compose.project"
"""Has the name of the project."""

OWNER_LABEL: Final = "covey.compose.client-project"
"""Has it, too, on volumes that the client made in this cluster. Imported ones lack it, and may serve stacks."""


def project_of(labels: Mapping[str, str]) -> str:
    """Return the name of the project for which something was made; empty if there is none."""
    return labels.get(PROJECT_LABEL, "")


def hand_over_text(project: str, volume: str = "") -> str:
    """Say how a stack gets the place and the data of a project."""
    which = "the volume" if volume else "each volume"
    return (
        f"to hand the project over with its data, run `docker compose -p {project} down` on its node, without -v, and "
        f"give {which} `external: true` and `name: {volume or f'{project}_KEY'}` in the file"
    )


def owned_volume_text(volume: str, project: str) -> str:
    """Say why a stack does not get the volume of a project."""
    return (
        f"volume {volume} belongs to project {project} of `docker compose`; use another name or, "
        f"{hand_over_text(project, volume)}"
    )
