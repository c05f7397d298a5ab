"""Audits: the problems found when the actual state was compared with the desired state."""

from collections import Counter
from collections.abc import Iterable

from covey.model.objects import AuditCount, AuditSummary, Part


class Finding(Part, frozen=True):
    """One problem.

    `kind` is the type of thing (`address`, `rule`, `mount`), `place` is where it is (a namespace, a task, a
    path), and `words` describes the problem. `repaired`: it was repaired during this audit.

    The kinds, and what is checked for each:

    * `namespace`, `link`, `address`, `route`, `sysctl`: each network namespace is as its tasks and networks need it.
    * `FDB`, `neighbour`, `VIP`, `rule`: the entries that lead to other nodes, virtual addresses, published ports and
      the access to the outside match the network tables.
    * `conntrack`: tracked connections lead to endpoints that exist.
    * `network`: each network can be set up on this host.
    * `DNS`: the node's server knows the names in the tables, and containers reach it.
    * `container`, `mount`, `cgroup`, `exec`, `image`: the containers match the node's tasks and have their layers, and
      nothing is left of tasks that are gone.
    * `store`, `allocator`: no address, port, VNI or endpoint is used twice, or never freed.
    * `table`, `task`: nodes have the current network tables, and the tasks that they have accepted.
    * `path-blocked`, `path-mtu`, `tunnel-blocked`, `tunnel-mtu`: the conditions of nodes.

    A difference counts only if it is still there a moment later, so changes in progress do not show.
    """

    kind: str = ""
    place: str = ""
    words: str = ""
    repaired: bool = False


class AuditReport(Part, frozen=True):
    """The result of one audit.

    `compared` is the number of things that were checked. The number of listed findings is limited: `counts` has
    all that remain, by kind, and `omitted` is how many are not listed. For a node, `remarks` says what could
    not be checked, and `task_ids` lists the tasks that it should have (`omitted_tasks` more are not listed).
    Images that no task uses are only counted, since they are not a problem. Neither are `notes`, which are
    worth knowing.
    """

    at_ns: int = 0
    compared: int = 0
    findings: tuple[Finding, ...] = ()
    counts: tuple[AuditCount, ...] = ()
    omitted: int = 0
    unused_images: int = 0
    unused_image_bytes: int = 0
    remarks: tuple[str, ...] = ()
    task_ids: tuple[str, ...] = ()
    omitted_tasks: int = 0
    notes: tuple[str, ...] = ()


def counts(findings: Iterable[Finding]) -> tuple[AuditCount, ...]:
    """The number of problems of each kind, in the order of the kinds."""
    return tuple(AuditCount(*each) for each in sorted(Counter(f.kind for f in findings).items()))


def summary(told: AuditReport) -> AuditSummary:
    """Return the part of an audit that is stored and shown later."""
    return AuditSummary(told.at_ns, told.compared, told.counts, told.unused_images, told.unused_image_bytes)
