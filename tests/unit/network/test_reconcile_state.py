"""What follows when an attempt to build a node's networks fails, or the host changes by itself."""

from agent.network.desired.facts import NetworkHostInfo
from agent.network.names import GATEWAY_BRIDGE
from agent.network.networks import Attachment, NetworkFault, Sandbox
from agent.network.ops import CreateNetns
from agent.network.reconcile_state import Phase, ReconcileState
from agent.network.state import NODE, Address, Netns
from covey.model.objects import Endpoint, Network, Subnet
from covey.model.specs import NetworkSpec

NET = Network(id="n1", spec=NetworkSpec(name="front"), vni=4097, subnets=(Subnet(cidr="10.1.0.0/24"),))
TASK = Sandbox("t1", (Attachment(NET, Endpoint(id="e1", number=1, addresses=("10.1.0.2",))),))
HOST = NetworkHostInfo("here", "192.0.2.1", 1500)
NO_MEMORY = NetworkFault("no memory")


def read_back() -> ReconcileState:
    """A state that has read a node on which nothing of ours is yet."""
    state = ReconcileState(sandboxes={"t1": TASK})
    assert state.must_read_back()
    state.take_node(HOST, {NODE: Netns()}, (), ())
    return state


def reconciled() -> ReconcileState:
    state = read_back()
    state.succeed(state.begin(None))
    assert state.phase is Phase.CURRENT
    return state


def test_a_new_gateway_bridge_has_the_subnet_of_the_settings_and_an_old_one_keeps_its_own() -> None:
    bridge = Netns(addresses=frozenset({Address(GATEWAY_BRIDGE, "172.20.0.1/16")}))
    for node, subnet in ((Netns(), "100.64.0.0/16"), (bridge, "172.20.0.0/16")):
        state = ReconcileState("100.64.0.0/16")
        state.take_node(HOST, {NODE: node}, (), ())
        assert state.facts is not None
        assert str(state.facts.gateway.subnet) == subnet


def test_after_a_success_only_what_a_change_concerns_is_planned() -> None:
    state = reconciled()
    assert not state.must_read_back()
    assert state.begin({"t1"}).names == {"t1"}
    assert state.begin({"t1"}).plan() == []


def test_a_failed_attempt_is_repeated_once_from_what_is_read_back() -> None:
    state = reconciled()
    assert state.fail(NO_MEMORY, 0) == ""
    assert state.phase is Phase.RETRYING
    assert state.must_read_back()
    assert state.fail(NO_MEMORY, 0) is None, "now the caller hears of it"
    assert state.phase is Phase.UNREAD


def test_a_network_whose_vni_is_taken_is_blocked_and_costs_no_retry() -> None:
    state = read_back()
    taken = NetworkFault("VNI 4097 is taken", vni=4097)
    assert state.fail(taken, 0) == NET.id
    assert state.phase is Phase.UNREAD
    state.take_node(HOST, {NODE: Netns()}, (), ())
    attempt = state.begin(None)
    assert not any(isinstance(step, CreateNetns) for step in attempt.plan()), "nor is its task touched"
    assert state.fail(taken, 0) == "", "it is blocked already, so this is a fault like any other"


def test_an_error_that_is_no_fault_of_the_host_is_raised_and_nothing_is_forgotten() -> None:
    state = reconciled()
    assert state.fail(ValueError("a bad sandbox"), 0) is None
    assert state.phase is Phase.CURRENT
    state.fail(NO_MEMORY, 0)
    assert state.fail(ValueError("a bad sandbox"), 0) is None
    assert state.phase is Phase.UNREAD, "the next call has its own two attempts"


def test_the_networks_follow_a_host_that_lost_their_tables() -> None:
    state = reconciled()
    assert not state.host_changed(frozenset({"eth1"}), frozenset(), damaged=False), "no task is on a LAN"
    assert state.host_changed(frozenset({"eth1"}), frozenset(), damaged=True)
    assert state.phase is Phase.UNREAD
