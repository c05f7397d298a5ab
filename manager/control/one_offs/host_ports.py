"""Refuses the start of a container while another task of its node has one of its ports in host mode."""

from covey.errors import ResourceExhausted
from covey.model.objects import Revision, Service, Task
from covey.model.port_index import PortIndex
from covey.model.specs import PortConfig
from covey.model.states import PublishMode
from manager.allocator.ports import with_numbers
from manager.scheduler.demand import demand_of, occupies_node
from manager.store.draft import Draft
from manager.store.view import BY_NODE


def check_host_ports(draft: Draft, task: Task, service: Service, revision: Revision) -> None:
    """Raise `ResourceExhausted` if a port is taken. The scheduler does not see those that a start takes."""
    ports = with_numbers(revision.spec.endpoint.ports, service)
    wanted = [each for each in ports if each.publish_mode is PublishMode.HOST]
    index = PortIndex(wanted)
    for other in draft.find(Task, BY_NODE, task.node_id) if wanted and task.node_id else ():
        if other.id == task.id or not occupies_node(other):
            continue
        holder, theirs = draft.get(Service, other.service_id), draft.get(Revision, other.revision_id)
        if holder is None or theirs is None:
            continue
        for protocol, number, address in demand_of(theirs, holder).ports:
            held = PortConfig(protocol=protocol, published_port=number, published_address=address)
            if index.meets(held):
                who = (
                    f"the container {holder.name}; free it with `covey stop {holder.name}`, or publish"
                    if theirs.spec.one_off
                    else f"service {holder.name}; publish"
                )
                raise ResourceExhausted(
                    f"port {number}/{protocol.name.lower()} is taken by {who} another one"
                )
