"""What is known about a stage at one of its steps. A value that cannot be worked out for certain keeps a `$`."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from .dockerfile import BuildStep, doubt, expand

_DEFAULTS = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}


@dataclass(frozen=True, slots=True)
class StageBase:
    """What a stage begins with, and what it leaves to those that are built on it. Only an image has an `id`.

    An image that buildah does not know by its name is called by its `alias`. If only buildah can tell which image it is,
    `unknown` are the variables that it may set. Each of `made` says whether a step has created a path.
    buildah learns of the `volumes` only at the end of the build, and knows the `declared_volumes` already.
    """

    id: str = ""
    environment: Mapping[str, str] = field(default_factory=dict[str, str])
    directory: str = "/"
    volumes: tuple[str, ...] = ()
    triggers: tuple[str, ...] = ()
    has_history: bool = True
    argument_steps: tuple[BuildStep, ...] = ()
    alias: str = ""
    user: str = ""
    shell: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()
    made: tuple[Callable[[str], bool], ...] = ()
    start_interval_ns: int = 0
    declared_volumes: tuple[str, ...] = ()


@dataclass(slots=True)
class StageState:
    """A stage while its steps are gone through. `inputs` are those of the next step that the cache overlooks.

    `overridden` has the values that the image keeps for variables that an ARG has changed.
    """

    index: int
    platform: str
    has: StageBase
    escape: str
    arguments: dict[str, str] = field(default_factory=dict[str, str])
    inputs: list[object] = field(default_factory=list[object])
    overridden: dict[str, str] = field(default_factory=dict[str, str])

    def expand(self, word: str) -> str:
        """Return the value of a word."""
        return expand(word, self.values()) + doubt(word, self.escape)

    def values(self) -> dict[str, str]:
        """Return the variables."""
        unknown = dict.fromkeys(self.has.unknown, "$?")
        return {**_DEFAULTS, **unknown, **self.arguments, **self.has.environment}
