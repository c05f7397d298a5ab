"""What the imports of one swarm have made. Labels cannot say it: the next deploy of a stack's files would remove them."""

from msgspec import Struct

from .history import History


class CopyReceipt(Struct, frozen=True):
    """The copy of a volume on the cluster's node `node_id`.

    `fingerprint` is that of the source when it was copied, and empty until the copy is verified. `digests` are those
    that the copy can have as long as nothing else has written to it. It is `released` once a service may have used it,
    and `is_for_test_run` if its writers still ran in the swarm then.
    """

    node_id: str
    fingerprint: str = ""
    digests: tuple[str, ...] = ()
    released: bool = False
    is_for_test_run: bool = False


class ServiceReceipt(Struct, frozen=True):
    """What a service was created from: a `digest` of that, Docker's `version` of it, and whether it got a login.

    It `is_for_test_run` if it still ran in the swarm when it was started here.
    """

    digest: str = ""
    version: int = 0
    has_login: bool = False
    is_for_test_run: bool = False


class ImportRecord(Struct):
    """Stored as JSON in a config of the cluster: add fields, but do not rename them.

    `made` has ids by kind and name, such as `service shop_db`; an empty one for what was about to be made. `held` are
    the services that an import has left stopped. `copies` are by the name of the volume, then by the swarm's node.
    `labelled` has the ids of a swarm's node and of the cluster's node that has got its labels.

    `receipts` and `histories` are by the names of services. `created` says when the swarm has made the networks, secrets
    and configs that were imported. `filled` says of anonymous volumes whether they had files when last seen.
    `read_at` is that of the first export, by the ids of the swarm's nodes.
    """

    made: dict[str, str] = {}
    held: set[str] = set()
    copies: dict[str, dict[str, CopyReceipt]] = {}
    labelled: set[str] = set()
    receipts: dict[str, ServiceReceipt] = {}
    histories: dict[str, History] = {}
    created: dict[str, str] = {}
    filled: dict[str, bool] = {}
    read_at: dict[str, str] = {}

    def has_made(self, what: object, id: str) -> bool:
        """Tell whether the object with this id is the one that an import has made."""
        return self.made.get(str(what)) in ("", id)
