"""Which volumes no prune removes, as the managers have last said. It is saved, so that it holds without them."""

import re
from collections.abc import Collection

from msgspec import Struct
from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.assignments import KeptVolumes, NamedVolumes, VolumeSources
from covey.model.objects import Node, Task
from covey.model.specs import ServiceSpec
from covey.model.templates import template

_SLOT = "\0"  # stands for any slot's number
_NO_NAME = "/"  # for a task's id and name: no other task will need such a volume


class VolumesToKeep(Struct, frozen=True, omit_defaults=True):
    """`services` are those that name volumes, by id. `reasons` are for volumes of this node, by name."""

    services: dict[str, VolumeSources] = {}
    reasons: dict[str, str] = {}

    def after(self, message: NamedVolumes | KeptVolumes) -> "VolumesToKeep":
        """Return what is to be kept after a manager's message."""
        if isinstance(message, KeptVolumes):
            return replace(self, reasons=message.reasons)
        services = ({} if message.full else self.services) | {
            each.service_id: each for each in message.services
        }
        return replace(self, services={id: each for id, each in services.items() if each.sources})

    def among(self, names: Collection[str], node: Node) -> dict[str, str]:
        """Select the volumes that are kept on a node, each with the reason."""
        found, wanted = dict[str, str](), set(names)
        for service in self.services.values():
            for source in service.sources:
                for name in _named_by(source, service, node, wanted):
                    found.setdefault(name, f"service {service.service_name} uses it")
        return found | {name: reason for name, reason in self.reasons.items() if name in wanted}


def _named_by(source: str, service: VolumeSources, node: Node, names: set[str]) -> list[str]:
    """Select the names that a mount's source gives for any task of a service on a node."""
    if "{{" in source:
        spec = ServiceSpec(name=service.service_name, labels=service.labels)
        facts = template.facts_of(spec, Task(id=_NO_NAME, service_id=service.service_id), node)
        facts = replace(facts, task_slot=node.id if service.everywhere else _SLOT)
        try:
            source = template.expand("mount source", source, facts)
        except InvalidArgument:  # a template of a later release, which may give any name
            return list(names)
    if _SLOT not in source:
        return [source] if source in names else []
    first, second, *others = map(re.escape, source.split(_SLOT))
    return list(
        filter(re.compile("(?P=slot)".join([f"{first}(?P<slot>[0-9]+){second}", *others])).fullmatch, names)
    )
