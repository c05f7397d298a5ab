"""The record of what the imports of one swarm have created in the cluster.

Labels on the objects could not replace it: the next deploy of a stack's files would remove them.
"""

from msgspec import Struct

from .history import History


class CopyReceipt(Struct, frozen=True):
    """Records that one copy of a swarm's volume was copied, or is being copied, to the cluster's node `node_id`.

    * `fingerprint`: the source's `FolderSurvey.fingerprint` when it was copied. Empty until the copy is verified.
    * `digests`: of the archives that imports have sent. If the copy has files and another digest, something else has
      written to it. An interrupted import can leave several, as it does not know whether its archive arrived.
    * `released`: an import has started a service that mounts the volume, so a task may have used the copy.
    * `is_for_test_run`: at that start, a service that writes to the volume still ran in the swarm.
    """

    node_id: str
    fingerprint: str = ""
    digests: tuple[str, ...] = ()
    released: bool = False
    is_for_test_run: bool = False


class ServiceReceipt(Struct, frozen=True):
    """Records what a service was created from, so that a later import can tell whether it is outdated.

    * `digest`: a hash of its settings, image and translated constraints.
    * `version`: Docker's version index of the service in that export.
    * `has_login`: it was given a registry login.
    * `is_for_test_run`: it still ran in the swarm when it was started in the cluster.
    """

    digest: str = ""
    version: int = 0
    has_login: bool = False
    is_for_test_run: bool = False


class ImportRecord(Struct):
    """What the imports of one swarm have done. Stored as JSON in a config: add fields, but do not rename them.

    * `made`: the ids of the objects that imports have created, by kind and name, such as `service shop_db`. An empty id
      means that an import was about to create the object.
    * `held`: the names of the services that an import has created and kept stopped.
    * `copies`: by the name of the volume, then by the name of the swarm's node.
    * `labelled`: pairs `OLD_ID NEW_ID` of a swarm's node and the cluster's node that has got its labels.
    * `receipts`, `histories`: by the name of the service.
    * `created`: when the swarm created each imported network, secret and config; with the keys of `made`.
    * `filled`: whether an anonymous volume had files when it was last seen, by its name.
    * `read_at`: the `SwarmNode.read_at` of the first export, by the id of the swarm's node.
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
        """Tell whether an import has created the object `what`, a `Named`, that has this id in the cluster.

        If the record has an empty id, any id counts: the import may have been killed before it could note the id.
        """
        return self.made.get(str(what)) in ("", id)
