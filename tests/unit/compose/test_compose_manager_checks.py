"""What managers would refuse is refused by `config`, with its line."""

import pytest

from covey.compose import StackError, check_convertible, convert
from tests.support.stack_files import load, reader

WRONG = {
    "volumes: ['data:/v']\nvolumes:\n  data:\n    driver_opts:\n      foo: bar": "8:7: volumes.data.driver_opts",
    "user: a\nnetworks:\n  default:\n    driver_opts: {foo: bar}": "7:5: networks.default.driver_opts: 'foo' is not",
    "user: a\nnetworks:\n  default:\n    ipam: {config: [{subnet: 10.0.0.0/24, gateway: 10.1.0.1}]}": "7:12: networks",
    "cap_add: [FLY]": "4:5: services.a.cap_add: 'FLY' is not a Linux capability",
    "working_dir: app": "4:5: services.a.working_dir: 'app' is not an absolute path",
    "ports: ['2377:80']": "4:5: services.a.ports: 2377 is used by Covey",
    "dns: [0.0.0.0]": "4:5: services.a.dns: '0.0.0.0' is not the address",
    "deploy: {resources: {limits: {cpus: '1'}, reservations: {cpus: '2'}}}": "4:47: services.a.deploy.resources.res",
    "deploy: {rollback_config: {failure_action: rollback}}": "services.a.deploy.rollback_config",
}


@pytest.mark.parametrize(("text", "error"), WRONG.items())
def test_config_and_deploy_refuse_it(text: str, error: str) -> None:
    file = f"services:\n  a:\n    image: a\n    {text}"
    with pytest.raises(StackError) as refused:
        check_convertible(load(file))
    assert error in str(refused.value)
    with pytest.raises(StackError) as again:
        convert(load(file), "shop", reader({}))
    assert str(again.value) == str(refused.value)
