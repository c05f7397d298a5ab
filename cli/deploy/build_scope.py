"""What a deploy builds. It is apart from `builds`, which only stacks with `build` import."""

from enum import Enum, auto


class Builds(Enum):
    """Which of the services with `build` a deploy builds."""

    NONE = auto()
    """As `compose up --no-build`: none, but those that were built are used."""
    NEEDED = auto()
    """Those without `image`, if the cluster lacks theirs. Docker's stacks take all others from a registry."""
    MISSING = auto()
    """As Compose: those with `pull_policy: build`, and all whose image is in no named registry nor in the cluster."""
    ALL = auto()
