"""Which lost requests fail a soak."""

from tests.soak.losses import Losses


def test_a_loss_is_excused_only_while_a_client_can_wait_for_a_failed_node() -> None:
    losses = Losses(lost := [])
    for phase, end_s, is_excused in (
        ("before", 10, False),
        ("failure", 100, True),
        ("next", 131, True),
        ("later", 140, False),
    ):
        lost.append(phase)
        assert losses.take(end_s, node_failed=phase == "failure") == ([phase], is_excused)
