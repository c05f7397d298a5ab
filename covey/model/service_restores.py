"""The plan of `covey restore`, as the leader shows it."""

from msgspec import Struct

BACKUP, STANDBY = "backup", "standby"
"""The words by which `--from` takes the best backup, and the standby."""


class ListedCopy(Struct, frozen=True):
    """A row of the list of a slot's copies. `name` is what `--from` takes."""

    name: str = ""
    what: str = ""
    volumes: tuple[str, ...] = ()
    moment: str = ""
    notes: tuple[str, ...] = ()


class ServiceRestorePlan(Struct, frozen=True):
    """The `steps` of a restore, or its `refusal`. The `copies` are listed unless the user has named one of them.

    The service `service_id` gets the data, and a `ServiceRestore` with the `id`. The `digest` covers the copies that are
    taken, the services that stop and the warnings. It `is_list` if it is refused only because the service has its data,
    and no copy was named.
    """

    id: str = ""
    service_id: str = ""
    slot: str = ""
    copies: tuple[ListedCopy, ...] = ()
    refusal: str = ""
    steps: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    digest: str = ""
    is_list: bool = False
