"""Checks that acknowledged requests take effect: the final state matches the last acknowledged value of each field.

A request that got no answer may have been applied at any time, or never, so its value is accepted too.
"""

from dataclasses import dataclass, field

from covey.model.objects import Node, Revision, Service
from manager.store.tables import Tables
from tests.sim.checkers import InvariantViolation

Expectation = tuple[str, str, object]
"""An object's id, a field, and the value requested for it."""


@dataclass
class AcknowledgedRequests:
    """The last acknowledged value of each field, and the values of requests whose outcome is unknown."""

    last: dict[tuple[str, str], tuple[int, object]] = field(default_factory=dict)
    uncertain: dict[tuple[str, str], set[object]] = field(default_factory=dict)

    def record(self, index: int, expected: list[Expectation]) -> None:
        """Record a request that was acknowledged at a log index."""
        for id, name, value in expected:
            if index > self.last.get((id, name), (0, None))[0]:
                self.last[id, name] = index, value

    def record_unknown(self, expected: list[Expectation]) -> None:
        """Record a request whose outcome is unknown."""
        for id, name, value in expected:
            self.uncertain.setdefault((id, name), set()).add(value)

    def record_rollback(self, restored: Revision) -> None:
        """Record a rollback. Later updates that do not name an image keep the restored one."""
        self.record_unknown([(restored.service_id, "image", restored.spec.task.container.image)])

    def check_final(self, tables: Tables) -> None:
        """Check the final state against the requests."""
        for (id, name), (_, value) in self.last.items():
            found = _current_value(tables, id, name)
            if not found or value in found or self.uncertain.get((id, name), set()).intersection(found):
                continue
            raise InvariantViolation(f"a client set {name} of {id} to {value!r}, but it is {found[0]!r}")


def _current_value(tables: Tables, id: str, name: str) -> list[object]:
    """Return the field's value in a list, which is empty if the object is gone."""
    service, node = tables.get(Service, id), tables.get(Node, id)
    if node is not None:
        return [node.spec.availability if name == "availability" else node.spec.labels.get(name)]
    if name == "gone":
        return [service is None]
    if service is None or service.pending_delete:
        return []  # removed by a later request, which has its own check
    revision = tables.get(Revision, service.revision_id)
    assert revision is not None, f"service {id} has no revision"
    match name:
        case "stopped":
            return [service.stopped]
        case "replicas":
            return [revision.spec.mode.replicas]
        case _:
            return [revision.spec.task.container.image]
