"""Plans on a model of the kernel: from any state to any other, also after an interruption."""

from hypothesis import given, settings
from hypothesis import strategies as st

from agent.network.plan import plan
from agent.network.state import NODE, Netns
from tests.support.networks.kernel_model import EMPTY_NODE, Kernel, damage, settled, tamper
from tests.support.networks.wanted_states import wanted_states
from tests.support.runs.campaign import examples

# --- strategies for desired states ---


@settings(max_examples=examples(250), deadline=None)
@given(wanted_states(), wanted_states(), damage(), st.data())
def test_any_state_leads_to_any_other_also_after_interruptions(
    first: dict[str, Netns], second: dict[str, Netns], picks: list[int], data: st.DataObject
) -> None:
    kernel = Kernel(EMPTY_NODE, set())
    kernel.run(plan(kernel.read(), first))
    assert settled(kernel.read(), first) == settled(first, first)

    tamper(kernel, picks)
    steps = plan(kernel.read(), second, kernel.broken)
    stop = data.draw(st.integers(0, len(steps)), label="stopped after")
    kernel.run(steps[:stop])
    kernel.run(plan(kernel.read(), second, kernel.broken))
    assert settled(kernel.read(), second) == settled(second, second)
    assert plan(kernel.read(), second, kernel.broken) == [], "a converged state needs an empty plan"


@settings(max_examples=examples(100), deadline=None)
@given(wanted_states(), wanted_states())
def test_planning_from_memory_leads_where_planning_from_reading_does(
    first: dict[str, Netns], second: dict[str, Netns]
) -> None:
    kernel = Kernel(EMPTY_NODE, set())
    kernel.run(plan(kernel.read(), first))
    kernel.run(plan(first, second))
    assert settled(kernel.read(), second) == settled(second, second)


@settings(max_examples=examples(50), deadline=None)
@given(wanted_states())
def test_an_empty_desired_state_leaves_nothing(first: dict[str, Netns]) -> None:
    kernel = Kernel(EMPTY_NODE, set())
    kernel.run(plan(kernel.read(), first))
    kernel.run(plan(kernel.read(), {NODE: Netns()}))
    left = kernel.node.pop(NODE)
    assert not kernel.node
    assert not left.links
    assert not left.nft_states
