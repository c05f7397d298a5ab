"""What happens to the hosts, and what the operator does unasked. An event that has no use now returns False."""

import re
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey.model.objects import Binding, Service
from covey.model.specs import ServiceSpec
from covey.model.standbys import is_complete, standby_node
from manager.control.nodes import remove_node
from manager.control.services.changes import create_service, remove_service
from manager.store.lookup import find_service, get_cluster
from manager.store.view import BY_NAME
from manager.volumes.records import at_place
from tests.sim.agent import Agent
from tests.sim.copies import commands, restores, services
from tests.sim.copies.advice import follow_advice
from tests.sim.copies.writes import HOUR_MS
from tests.sim.standbys import commands as standby_commands
from tests.sim.standbys.coroutines import sleep

if TYPE_CHECKING:
    from tests.sim.copies.world import CopiesWorld

Event = Callable[["CopiesWorld"], Awaitable[bool]]


# --- hosts ---


def _victim(world: "CopiesWorld") -> Agent | None:
    """Choose a node that is up: mostly one with a volume, or else with a standby."""
    up = [each for each in world.agents if world.is_up(each.name)]
    sources = [each for each in up if any(e.node == each.name for e in world.serving())]
    keepers = [each for each in up if world.nodes[each.name].standbys]
    found = world.choices.choice((sources or keepers, sources or keepers, sources or keepers, keepers, up))
    return world.choices.choice(found) if found and len(up) > 1 else None


async def lose_for_good(world: "CopiesWorld") -> bool:
    if (agent := _victim(world)) is None:
        return False
    world.trace(f"! {agent.name} is destroyed")
    world.lose(agent)
    world.rows.lost_ms = world.clock.now_ms
    await world.add_host()
    return True


async def lose_for_a_while(world: "CopiesWorld") -> bool:
    if (agent := _victim(world)) is None:
        return False
    if world.choices.random() < 0.8:
        agent.power_off()
    else:
        world.trace(f"! {agent.name} is cut off")
        world.network.cut |= {pair for e in world.managers for pair in ((agent.name, e), (e, agent.name))}
    return True


async def lose_both(world: "CopiesWorld") -> bool:
    """Lose the node of a standby for a while, and then that of its volume. The first one may return."""
    keepers = [each for each in world.agents if world.is_up(each.name) and world.nodes[each.name].standbys]
    if not keepers or sum(world.is_up(each.name) for each in world.agents) < 3:
        return False
    world.choices.choice(keepers).power_off()
    await sleep(world.clock, world.choices.uniform(1_000, 18_000))
    await world.choices.choice((lose_for_good, lose_for_good, lose_for_a_while))(world)
    return True


async def bring_back(world: "CopiesWorld") -> bool:
    if not (away := [each for each in world.agents if not world.is_up(each.name)]):
        return False
    agent = world.choices.choice(away)
    world.trace(f"! {agent.name} returns")
    world.network.cut -= {pair for pair in world.network.cut if agent.name in pair}
    if not agent.running:
        world.boot(agent)
    return True


async def cut_power(world: "CopiesWorld") -> bool:
    if (agent := _victim(world)) is None:
        return False
    agent.power_off()
    await sleep(world.clock, world.choices.choice((300, 7_000)))
    world.boot(agent)
    return True


async def put_back_old_disk(world: "CopiesWorld") -> bool:
    """Boot a node with an earlier image. Covey promises to notice that only if the standbys have later writes."""
    nodes = sorted({each.node for each in world.serving()} & world.images.keys())
    if not nodes or not world.is_up(node := world.choices.choice(nodes)):
        return False
    disk, image = world.nodes[node], world.images[node]
    names = [name for name in disk.volumes if disk.in_use(name)]
    if len(names) < len(disk.volumes) or not all(_has_newer_standby(world, node, name) for name in names):
        return False
    keepers = [standby_node(at_place(world.tables, node, name)) for name in names]
    world.trace(f"! {node} gets an old disk, with {[*image['volumes']]}")
    (agent := world.agent(node)).power_off()
    ids = {each.id for each in disk.trash}
    world.rows.returned_pins |= {each.id for each in image["trash"] if each.is_pinned} - ids
    for entry in (each for each in disk.trash if each.is_pinned):  # it is gone, and so is its pin
        elsewhere = (each.rows for each in world.rows.copies(entry.name) if each.node != node)
        world.rows.released |= entry.rows.difference(*elsewhere) - world.rows.expected[entry.name]
    disk.put_back(world.images.pop(node))
    world.rows.old_disk_ms |= dict.fromkeys(names, world.clock.now_ms)
    for name in (*names, *disk.volumes):
        world.rows.old_directories[node, name] = disk.volumes[name].data_id if name in disk.volumes else None
    world.rows.lost_ms = world.clock.now_ms
    await sleep(world.clock, world.choices.choice((300, 7_000)))
    world.boot(agent)
    # The manual promises nothing if the standby's node has failed together with the leader.
    if world.choices.random() < 0.3 and all(map(world.is_up, keepers)):
        await change_leader(world)
    world.seen["old disk"] += 1
    return True


def _has_newer_standby(world: "CopiesWorld", node: str, name: str) -> bool:
    volume, old = at_place(world.tables, node, name), world.images[node]["volumes"].get(name)
    if volume is None or not is_complete(volume) or world.agent(keeper_id := standby_node(volume)).is_lost:
        return False
    if keeper_id in world.failed_with_leader and not world.is_up(keeper_id):
        return False  # the manual states this limit
    present = (each for each in world.services_of(name) if world.tables.find(Service, BY_NAME, each))
    if not any(world.file[each].standby_ns for each in present):
        return False  # it has just been turned off, or its service removed
    keeper = world.nodes[keeper_id]
    held = keeper.standbys.get(name)
    if held is None or held.source_node_id != node:
        return False
    return old is None or bool(keeper.standby_rows(name) - old.rows - world.rows.released)


async def fill_disk(world: "CopiesWorld") -> bool:
    if (agent := _victim(world)) is None:
        return False
    disk = world.nodes[agent.name]
    world.trace(f"! the disk of {agent.name} is full")
    disk.is_full = True
    disk.give_up_snapshots()
    world.clock.after(world.choices.choice((3_000, 15_000, 40_000)), lambda: setattr(disk, "is_full", False))
    return True


async def change_leader(world: "CopiesWorld") -> bool:
    world.trace("! the leader crashes")
    crashed_ms = world.clock.now_ms
    off = {each.name for each in world.agents if not world.is_up(each.name)}
    world.failed_with_leader = (world.failed_with_leader & off) | off.difference(world.down_nodes())
    (manager := world.leading.manager).power_off()
    await sleep(world.clock, world.choices.choice((5, 2_000)))
    manager.boot()
    await world.until(world.has_leader)
    # A new leader waits for all nodes anew before it notices a loss.
    world.out_of_touch_ms.update({each.name: world.clock.now_ms for each in world.agents})
    world.rows.on_new_leader(crashed_ms)
    return True


async def set_clock(world: "CopiesWorld") -> bool:
    """Put the leader's clock hours ahead or behind, mostly only for a while. All moments of copies are from it."""
    world.set_skew(world.choices.choice((-2, 1, 1, 5)) * HOUR_MS)
    if lasts_ms := world.choices.choice((0, 5_000, 12_000, 25_000)):
        world.clock.after(lasts_ms, lambda: world.set_skew(0))
    world.seen["wrong clock"] += 1
    return True


async def lose_the_cluster(world: "CopiesWorld") -> bool:
    """Destroy all hosts, recover the cluster from an older state on new ones, and follow the advice."""
    await world.calm()
    if world.saved_file is None or world.rows.lacking or world.rows.on_old_disks:
        return False
    # "After a restore of the cluster" in the manual: a state does not know the volumes that were first bound after it.
    if not {each.name for each in world.backup[0] if isinstance(each, Binding)}.issuperset(
        world.volumes_used
    ):
        return False
    world.trace("! all hosts are destroyed, and the cluster is recovered")
    count, world.file = len(world.agents), dict(world.saved_file)
    for agent in list(world.agents):
        world.lose(agent)
    world.rows.lost_ms = world.clock.now_ms
    world.set_skew(0)
    world.restore()
    await world.until(lambda: not world.restoring and world.has_leader())
    await sleep(world.clock, 1_000)
    for _ in range(count):
        await world.add_host()
    await recover(world)
    for id in get_cluster(world.tables).unheard_nodes:
        await commands.change(world, lambda draft, id=id: remove_node(draft, id, force=True))
    await world.leading.update(lambda draft: draft.put(replace(get_cluster(draft), is_paused=False)))
    world.saved_file = None
    world.seen["recovered cluster"] += 1
    return True


# --- the operator ---


async def deploy(world: "CopiesWorld") -> bool:
    """Create the services of the file that are missing."""
    missing = [each for each in world.file.values() if not world.tables.find(Service, BY_NAME, each.name)]
    for spec in missing:
        world.trace(f"$ service create {services.outline(spec)}")
        await commands.change(world, lambda draft, spec=spec: create_service(draft, spec, world.choices))
    return bool(missing)


async def _remove(world: "CopiesWorld", name: str) -> None:
    if world.tables.find(Service, BY_NAME, name):
        world.trace(f"$ service rm {name}")
        await world.leading.update(lambda draft: remove_service(draft, find_service(draft, name).id))
        await world.until(lambda: not world.tables.find(Service, BY_NAME, name))


async def remove_services(world: "CopiesWorld") -> bool:
    for name in world.choices.choice((list(world.file), [world.choices.choice(list(world.file))])):
        await _remove(world, name)
    return True


async def rename_service(world: "CopiesWorld") -> bool:
    old = world.file.pop(world.choices.choice(list(world.file)))
    new = replace(old, name=old.name.rstrip("23") + world.choices.choice(("", "2", "3")))
    world.file[new.name] = new
    await _remove(world, old.name)
    await deploy(world)
    return True


async def update(world: "CopiesWorld", spec: ServiceSpec) -> None:
    world.file[spec.name] = spec
    if world.tables.find(Service, BY_NAME, spec.name):
        world.trace(f"$ service update {services.outline(spec)}")
        await commands.change(world, standby_commands.edit(world, spec.name, lambda _: spec))


async def edit_service(world: "CopiesWorld") -> bool:
    await update(world, services.edited(world.choices, world.choices.choice(list(world.file.values()))))
    return True


async def remove_down_node(world: "CopiesWorld") -> bool:
    """Remove a node that is down. After a refusal, the operator may insist."""
    if not (down := world.down_nodes()):
        return False
    id, force = world.choices.choice(down), world.choices.random() < 0.3
    world.trace(f"$ node rm {id}, {force=}")
    was_lost = world.agent(id).is_lost
    await commands.change(world, lambda draft: remove_node(draft, id, force), insists=0.7)
    if not was_lost:
        world.rows.lost_ms = world.clock.now_ms
        await world.add_host()
    return True


async def remove_volumes(world: "CopiesWorld") -> bool:
    """Remove all services, and then their volumes."""
    if world.down_nodes() or not all(world.served_rows(name) for name in world.volumes_used):
        return False
    nodes = {each.node for each in world.serving()}
    for name in list(world.file):
        await _remove(world, name)
    await world.calm()
    for node in sorted(nodes):
        disk = world.nodes[node]
        for name in [each for each in disk.volumes if world.is_up(node) and not disk.in_use(each)]:
            world.trace(f"$ volume rm --node {node} {name}")
            world.rows.released |= disk.volumes[name].rows
            world.rows.turned_down |= {each for each in world.rows.copies(name) if each.kind == "trash entry"}
            world.rows.go_on_from(name, frozenset())
            disk.remove_volume(name)
            world.seen["removed volume"] += 1
    await world.calm()
    return True


async def restore_backup(world: "CopiesWorld") -> bool:
    """Go back to a backup on purpose, while the services run."""
    await world.calm()
    destination = world.destination
    names = [each for each in destination.names() if each.partition(".")[0] in world.file]
    if not names or not all(world.served_rows(each) for each in world.volumes_used) or world.rows.lacking:
        return False
    backup = world.choices.choice(destination.whole(name := world.choices.choice(names)))
    volume, users = destination.volume_of(name), world.services_of(destination.volume_of(name))
    world.trace(f"$ backup restore --force {name}:{backup.id}")
    world.is_recovering = True
    try:
        await commands.stop(world, users)
        await restores.restore_backups(world, [f"{name}:{backup.id}"], force=True)
        world.rows.go_on_from(volume, backup.rows)
    finally:
        world.is_recovering = False
        await commands.start(world, users)
    return True


async def give_up_entry(world: "CopiesWorld") -> bool:
    """Delete a pinned entry, as a problem offers."""
    offered = {id for text in world.problems() for id in re.findall(r"covey trash rm (\w+)", text)}
    for disk in (world.nodes[each.name] for each in world.agents if world.is_up(each.name)):
        for entry in (each for each in disk.trash if each.id in offered):
            world.trace(f"$ trash rm {entry.id}")
            disk.trash.remove(entry)
            world.rows.released |= entry.rows - world.rows.expected[entry.name]
            disk.on_change()
            world.seen["deleted entry"] += 1
            return True
    return False


async def move_to_standby(world: "CopiesWorld") -> bool:
    await standby_commands.move_to_standby(world, world.leading)
    return True


async def recover(world: "CopiesWorld") -> bool:
    """Deploy the file, with all services running, and follow the advice."""
    await world.calm()
    await deploy(world)
    for spec in [each for each in world.file.values() if not each.mode.replicas]:
        await update(world, replace(spec, mode=replace(spec.mode, replicas=1)))
    await world.calm()
    await world.check_starts()
    await follow_advice(world)
    return True


IN_CALM_TIMES: dict[Event, float] = {
    lose_for_good: 5,
    lose_for_a_while: 5,
    lose_both: 4,
    put_back_old_disk: 4,
    cut_power: 1.5,
    fill_disk: 2,
    change_leader: 1,
    set_clock: 4,
    lose_the_cluster: 2.5,
    deploy: 3,
    remove_services: 1,
    rename_service: 2,
    edit_service: 3,
    remove_volumes: 0.5,
    restore_backup: 1.5,
    give_up_entry: 2,
    move_to_standby: 1.5,
    bring_back: 3,
    remove_down_node: 2,
}
AFTER_A_LOSS: dict[Event, float] = {
    recover: 7,
    lose_for_good: 1,
    lose_for_a_while: 1,
    bring_back: 4,
    fill_disk: 1,
    change_leader: 1,
    set_clock: 1,
    remove_services: 2,
    rename_service: 1,
    edit_service: 1,
    remove_down_node: 2,
}
