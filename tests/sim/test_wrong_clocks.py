"""Wrong clocks in a simulated cluster. The runs of all seeds have them too, and check that tasks do not suffer."""

from tests.sim.world import World

DAY_MS = 86_400_000


def test_a_node_with_a_wrong_clock_is_named_also_if_the_leaders_is_wrong_too() -> None:
    world = World(1, "cluster")
    world.start()

    def off() -> list[str]:
        world.clock.run(world.clock.now_ms + 10_000)
        return [agent.name for agent in world.agents if agent.session.clock.conditions()]

    wrong = world.agents[1]
    wrong.clock_skew_ms = -DAY_MS
    assert off() == [wrong.name]
    for manager in world.managers.values():
        manager.clock_skew_ms = 75 * DAY_MS
    assert off() == [wrong.name]
    wrong.clock_skew_ms = 0
    assert off() == []
