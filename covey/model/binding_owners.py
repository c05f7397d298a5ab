"""How the owner of a `Binding` is written."""

from .objects import Binding

CLUSTER = ""


def slot_owner(service: str, slot: int) -> str:
    """Return the owner that is one slot of a service. The owner for all of its slots is its name."""
    return f"{service}/{slot}"


def node_owner(node_id: str) -> str:
    """Return the owner that is a node, for its global tasks and Docker's single containers."""
    return f"@{node_id}"


def is_of_node(binding: Binding) -> bool:
    """Tell whether a node owns a binding."""
    return binding.owner.startswith("@")


def owning_service(binding: Binding) -> str:
    """Return the name of the service that owns a binding, or whose slot does; else nothing."""
    return "" if is_of_node(binding) else binding.owner.partition("/")[0]


def owning_slot(binding: Binding) -> int | None:
    """Return the number of the slot that owns a binding, if one does."""
    slot = binding.owner.partition("/")[2]
    return int(slot) if slot else None


def services_of(binding: Binding) -> set[str]:
    """Name the services that own a binding, or whose tasks were ever assigned it."""
    return {owning_service(binding), *(each.service for each in binding.users)} - {""}
