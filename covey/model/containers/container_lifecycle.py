"""The requests that each state of a single container allows.

The leader checks a request in the transaction that carries it out. Clients check it first, because managers before
release 0.6.0 do not. Signals and pauses need no manager, and are checked on the container's node.
"""

from typing import Literal

from covey.errors import CoveyError, FailedPrecondition
from covey.model.one_offs import OneOffState

ContainerRequest = Literal["start", "cancel", "stop", "kill", "pause", "unpause", "remove", "prune"]
"""`cancel` gives up a start that is only prepared. Every state allows a forced removal, and a change of settings."""

# For each state: the requests that it allows, and the reason for which it refuses the others.
_STATES: dict[OneOffState, tuple[set[ContainerRequest], str]] = {
    OneOffState.CREATED: ({"start", "cancel", "remove"}, "not running"),
    OneOffState.RUNNING: ({"stop", "kill", "pause"}, "running"),
    OneOffState.RESTARTING: ({"stop", "kill"}, "restarting"),
    OneOffState.PAUSED: ({"stop", "kill", "unpause"}, "paused"),
    OneOffState.EXITED: ({"start", "remove", "prune"}, "not running"),
}
_REASONS = {
    (OneOffState.RUNNING, "unpause"): "not paused",
    (OneOffState.PAUSED, "pause"): "already paused",
    (OneOffState.PAUSED, "start"): "paused; unpause it instead",
}


def allows(state: OneOffState, request: str) -> bool:
    """Tell whether a state allows a `ContainerRequest`. None allows a request of a later release."""
    return request in _STATES[state][0]


def check_request(
    name: str, state: OneOffState, request: str, error: type[CoveyError] = FailedPrecondition
) -> None:
    """Raise `error` unless the state of the container `name` allows a `ContainerRequest`."""
    if not allows(state, request):
        reason = _REASONS.get((state, request), _STATES[state][1])
        if request == "remove":
            reason += ": stop the container before removing or force remove"  # Docker's clients look for these words
        raise error(f"cannot {request} container {name}: container is {reason}")
