"""Plans fail midway, repeatedly, on a model of the kernel; it must still converge to the last desired state.

The kernel continues a batch after one of its messages fails, so a fault leaves gaps, not just an early end: a link may
be half configured, and operations on a missing link fail as well.
"""

from collections.abc import Collection
from dataclasses import replace
from itertools import groupby

from hypothesis import given, settings
from hypothesis import strategies as st

from agent.network import ops
from agent.network.ops import NetworkOperation
from agent.network.plan import plan
from agent.network.state import NODE, LinkKind, Namespaces, Netns
from tests.support.networks.kernel_model import EMPTY_NODE, Kernel, damage, settled, tamper
from tests.support.networks.wanted_states import wanted_states
from tests.support.runs.campaign import examples


def attempt(kernel: Kernel, steps: list[NetworkOperation], failing: Collection[int], *, half: bool) -> None:
    """Apply `steps`. Those with the numbers `failing` fail, and nothing after their batch is applied."""
    batches = groupby(
        enumerate(steps), lambda each: (each[1].netns, isinstance(each[1], ops.UNBATCHED) and each[0])
    )
    for _, batch in batches:
        failed = False
        for place, step in batch:
            if place in failing:
                failed = True
                if half and isinstance(step, ops.CreateLink) and step.link.kind is not LinkKind.VETH:
                    kernel.step(
                        replace(step, link=replace(step.link, up=False, mac="", master="", port=None))
                    )
            elif failed:
                before = dict(kernel.node)
                try:
                    kernel.step(step)
                except (AssertionError, KeyError):  # its target is missing, because of an earlier failure
                    kernel.node = before
            else:
                kernel.step(step)
        if failed:
            return


@settings(max_examples=examples(200), deadline=None)
@given(st.lists(st.tuples(wanted_states(), damage()), min_size=1, max_size=4), st.booleans(), st.data())
def test_the_last_desired_state_is_reached_whatever_failed_before(
    tries: list[tuple[dict[str, Netns], list[int]]], half: bool, data: st.DataObject
) -> None:
    kernel = Kernel(EMPTY_NODE, set())
    wanted: Namespaces = {NODE: Netns()}
    for wanted, picks in tries:
        tamper(kernel, picks)
        steps = plan(kernel.read(), wanted, kernel.broken)
        places = st.sets(st.integers(0, max(0, len(steps) - 1)), min_size=1, max_size=4)
        attempt(kernel, steps, data.draw(places, label="failing"), half=half)
    kernel.run(plan(kernel.read(), wanted, kernel.broken))
    assert settled(kernel.read(), dict(wanted)) == settled(dict(wanted), dict(wanted))
    assert plan(kernel.read(), wanted, kernel.broken) == []
