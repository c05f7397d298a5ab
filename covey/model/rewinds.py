"""What commands are told of a *rewind*: the data of a service has gone back in time, so its dependents are restarted."""

from msgspec import Struct

from .objects import DataRewind, Dependent


class RewindStatus(Struct, frozen=True):
    """A service, and what a rewind of its data means for others.

    `planned` are its dependents as they are now; `rewind.dependents` are those of the last rewind. `neighbours` are the
    other running services of its stack, but for those that it depends on. It `is_starting` if a rewind is due, and
    its tasks wait for nobody.
    """

    service: str = ""
    rewind: DataRewind = DataRewind()
    planned: tuple[Dependent, ...] = ()
    neighbours: tuple[str, ...] = ()
    is_starting: bool = False
    serves: bool = False
