"""Warns of members of clustered software that start on their old data with new addresses. Pure."""

from covey.model.names import listed
from covey.model.objects import Binding, Node, Service, Task, Volume
from covey.model.specs import ServiceSpec
from covey.model.volumes import has_members, member_mounts, volume_name
from manager.store.view import BY_NAME, BY_VOLUME, View


def address_warnings(view: View, spec: ServiceSpec) -> list[str]:
    """The addresses are kept in the bindings, which end when a volume is removed, even if its files come back."""
    if not (has_members(spec) and spec.task.networks):
        return []
    service_id = next((each.id for each in view.find(Service, BY_NAME, spec.name)), "")
    names = (
        volume_name(mount, spec, Task(service_id=service_id, slot=slot), Node())
        for slot in range(1, spec.mode.replicas + 1)
        for mount in member_mounts(spec)
    )
    if not (returned := [name for name in names if _has_returned(view, name)]):
        return []
    return [
        f"the members that start on the restored volumes {listed(returned)} get new addresses; if the program stores "
        "those of its peers, as Redis Cluster does, introduce the members to each other again"
    ]


def _has_returned(view: View, name: str) -> bool:
    is_restored = any(each.generation and each.is_written for each in view.find(Volume, BY_VOLUME, name))
    return is_restored and not view.find(Binding, BY_VOLUME, name)
