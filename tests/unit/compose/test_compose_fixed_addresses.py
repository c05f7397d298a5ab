"""A fixed address that cannot work has no effect in a file, as in release 0.4.0."""

import pytest

from covey.compose import convert
from covey.model.specs import NetworkAttachmentSpec
from tests.support.stacks.stack_files import load, reader


@pytest.mark.parametrize(
    ("keys", "deploy", "expected"),
    [
        ("ipv4_address: 10.5.0.2", "replicas: 2", "has 2 replicas"),
        ("ipv6_address: 'fd00::2'", "update_config: {order: start-first}", "start-first"),
        ("ipv4_address: 10.5.0.2/24", "", "is not an IPv4 address"),
        ("ipv4_address: [a]", "", "is not an IPv4 address"),
        ("gw_priority: high", "", "the priority is 0"),
    ],
)
def test_a_key_that_cannot_work_only_warns(keys: str, deploy: str, expected: str) -> None:
    loaded = load(f"services: {{dns: {{image: a, networks: {{default: {{{keys}}}}}, deploy: {{{deploy}}}}}}}")
    (spec,) = convert(loaded, "home", reader({})).services
    assert spec.task.networks == (NetworkAttachmentSpec("home_default", ("dns",)),)
    (warning,) = map(str, loaded.problems.warnings)
    assert f"networks.default.{keys.partition(':')[0]}: this has no effect" in warning
    assert expected in warning
