"""`network_mode: service:OWNER` in stack files."""

import pytest

from cli.compose.convert import convert
from covey.errors import InvalidArgument
from covey.model.stacks import GRANTS
from tests.support.stacks.stack_files import load, reader

CANNOT = [
    ("deploy: {replicas: 2}", "", "vpn has 2 replicas"),
    ("deploy: {mode: global}", "", "vpn is a global service"),
    ("depends_on: [app]", "", "vpn depends on app"),
    ("profiles: [rare]", "", "its profile is not chosen"),
    ("network_mode: 'service:app'", "", "vpn is a sidecar itself"),
    ("", "deploy: {update_config: {order: start-first}}", "app has the update order start-first"),
    ("", "ports: ['80:80']", "app has published ports"),
    ("", "networks: [default]", "app has networks"),
    ("", "dns: 192.0.2.1", "app has DNS settings"),
]


def converted(vpn: str = "", app: str = ""):
    loaded = load(
        f"services:\n  vpn: {{image: a, {vpn}}}\n  app: {{image: b, network_mode: 'service:vpn', {app}}}"
    )
    return convert(loaded, "s", reader({}), GRANTS).services[0], " ".join(map(str, loaded.problems.warnings))


def test_a_sidecar_has_no_network_and_depends_on_its_owner() -> None:
    app, warnings = converted()
    assert (app.task.network_of, app.task.networks, app.grants, warnings) == ("s_vpn", (), (), "")
    assert [each.service for each in app.depends_on] == ["s_vpn"]


@pytest.mark.parametrize(("vpn", "own", "why"), CANNOT)
def test_one_that_cannot_join_is_refused(vpn: str, own: str, why: str) -> None:
    with pytest.raises(InvalidArgument, match=f"services.app.network_mode: app cannot join vpn: .*{why}"):
        converted(vpn, own)


@pytest.mark.parametrize("power", ["cap_add: [NET_ADMIN]", "cap_add: [all]", "privileged: true"])
def test_an_owner_that_may_be_a_vpn_needs_dns_servers(power: str) -> None:
    with pytest.raises(InvalidArgument, match=r"1.yml:2:3: services.vpn: vpn has no DNS servers.*`dns:`"):
        converted(power)
    for remedy in ("dns: 10.64.0.1", "network_mode: host"):
        assert converted(f"{power}, {remedy}")[0].task.network_of == "s_vpn"


@pytest.mark.parametrize("name", ["tunnel", "vpn"])
def test_the_name_of_a_container_stands_for_its_service(name: str) -> None:
    vpn, app = "{image: a, container_name: tunnel}", f"{{image: b, network_mode: 'container:{name}'}}"
    loaded = load(f"services: {{vpn: {vpn}, app: {app}}}")
    assert convert(loaded, "s", reader({})).services[0].task.network_of == "s_vpn"
