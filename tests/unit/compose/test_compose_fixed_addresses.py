"""A fixed address that cannot work is refused: another task might answer at it."""

import pytest

from tests.support.stacks.stack_files import load, refusals


@pytest.mark.parametrize(
    ("keys", "deploy", "expected"),
    [
        ("ipv4_address: 10.5.0.2", "replicas: 2", "has 2 replicas"),
        ("ipv6_address: 'fd00::2'", "update_config: {order: start-first}", "start-first"),
        ("ipv4_address: 10.5.0.2/24", "", "is not an IPv4 address"),
        ("ipv4_address: [a]", "", "is not an IPv4 address"),
        ("gw_priority: high", "", "is not a whole number"),
    ],
)
def test_a_key_that_cannot_work_is_refused(keys: str, deploy: str, expected: str) -> None:
    loaded = load(f"services: {{dns: {{image: a, networks: {{default: {{{keys}}}}}, deploy: {{{deploy}}}}}}}")
    (refusal,) = refusals(loaded)
    assert "services.dns.networks" in refusal
    assert expected in refusal
