"""Plans the restores of global services for the server that replaces the only one.

The leader plans none, because it cannot know which new node takes the place of which old one.
"""

from covey.backups.selection import choose_backups
from covey.client.backups import BackupClient
from covey.client.cluster import ClusterClient
from covey.client.stored_volumes import read_volumes
from covey.derived.recovery_plan import RecoveryStep
from covey.errors import Refused
from covey.model.binding_owners import is_of_node
from covey.model.names import node_name
from covey.model.objects import Binding, Node, Volume


async def global_steps(cluster: ClusterClient, old_id: str, new: Node) -> list[RecoveryStep]:
    """Plan a step for each global service that still waits for its volumes on a removed node."""
    stored, client = await read_volumes(cluster), BackupClient(cluster.channel)
    bound = {each.volume_id for each in stored.all(Binding) if is_of_node(each)}
    awaited = {each.id for each in stored.all(Volume) if each.home == old_id and each.id in bound}
    present, services = await cluster.service_names(), dict[str, None]()
    for source in (each.source for each in await client.known_series()):
        if source.place == old_id and source.service in present and not awaited.isdisjoint(source.lineages):
            awaited.difference_update(source.lineages)  # services may share a volume
            services[source.service] = None
    return [await _step(client, each, old_id, new) for each in services]


async def _step(client: BackupClient, service: str, old_id: str, new: Node) -> RecoveryStep:
    names = [RecoveryStep(service, old_id).slot]
    try:
        chosen = choose_backups(await client.listed(names), names)
    except Refused as error:
        text = f"{error}; to go on without its data: covey service start --empty {service}"
        return RecoveryStep(service, old_id, skipped=text)
    backups = tuple(f"{each.series.name}:{each.backup.id}" for each in chosen)
    at_ns = min(each.backup.at_ns for each in chosen)
    return RecoveryStep(service, old_id, backups, at_ns, new.id, node_name(new))
