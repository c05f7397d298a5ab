"""The interface of all state machines: code that decides is separate from code that acts.

A state machine takes an event, changes its own state and returns effects as data. It never waits, and reads no clock:
the time arrives as `Tick(now_ms)`. Randomness is a seeded `random.Random` that is passed in. The order of the effects is
part of the contract (persist before send). The code that runs a state machine turns what happens into events and effects
into actions, and decides nothing. Its files say so in a line `# shell: WHY`. Pauses that grow
after failures come from `backoff`.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol, TypeVar

Event_contra = TypeVar("Event_contra", contravariant=True)
Effect_co = TypeVar("Effect_co", covariant=True)


@dataclass(frozen=True, slots=True)
class Tick:
    """Time has passed. `now_ms`, from a monotonic clock, is the only clock that a state machine sees."""

    now_ms: int


class StateMachine(Protocol[Event_contra, Effect_co]):
    """Takes events and returns effects; has no other connection to the outside."""

    def step(self, event: Event_contra | Tick, /) -> Sequence[Effect_co]:
        """Handle one event and return the effects, in order."""
        ...
