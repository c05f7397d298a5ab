"""Keys that give access to nodes without a grant still count, and one warning names them."""

import pytest

from cli.compose import convert
from tests.support.stacks.stack_files import load, reader

OBJECTS = """
networks: {outside: {external: true, name: host}}
volumes:
  disk: {driver_opts: {type: ext4, device: /dev/sdb1}}
  state: {driver_opts: {type: none, o: bind, device: /var/lib/covey}}
  folder: {driver_opts: {type: none, o: bind, device: /srv/data}}
  share: {driver_opts: {type: nfs, device: ":/etc", o: addr=10.0.0.9}}
  plain: {}
"""


def warnings(services: str, *grants: str) -> list[str]:
    loaded = load(f"services: {services}{OBJECTS}")
    convert(
        loaded, "shop", reader({"all.json": b'{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": []}'}), grants
    )
    return [each.message for each in loaded.problems.warnings]


def test_one_warning_names_the_keys_of_all_services_which_keep_them() -> None:
    services = """
  a: {image: a, cap_add: [SYS_ADMIN, cap_net_admin], security_opt: [seccomp=unconfined, apparmor=unconfined]}
  b: {image: b, networks: [outside], volumes: ["/run/covey:/covey:ro", "/var/run/docker.sock:/var/run/docker.sock"]}"""
    (said,) = warnings(services)
    assert (
        "need no --allow: services.a.cap_add (NET_ADMIN, SYS_ADMIN); "
        "services.a.security_opt (seccomp=unconfined, apparmor=unconfined); services.b.networks (host); "
        "services.b.volumes (/run/covey, /var/run/docker.sock). Remove them"
    ) in said
    a, b = convert(load(f"services: {services}{OBJECTS}"), "shop", reader({})).services
    assert (a.task.container.capability_add, a.task.container.seccomp_unconfined) == (
        ("NET_ADMIN", "SYS_ADMIN"),
        True,
    )
    assert (b.task.networks[0].target, len(b.task.container.mounts)) == ("host", 2)


@pytest.mark.parametrize(
    ("keys", "named"),
    [
        ("cap_add: [ALL]", "cap_add (ALL)"),
        ("security_opt: [seccomp=all.json]", "security_opt (a seccomp profile)"),
        ("volumes: ['disk:/d']", "volumes (/dev/sdb1)"),
        ("volumes: ['state:/d:ro']", "volumes (/var/lib/covey)"),
        ("volumes: ['/:/host:ro']", "volumes (/)"),
        ("volumes: ['/etc/cron.d:/d']", "volumes (/etc/cron.d)"),
        ("volumes: ['/root/.ssh:/d:ro']", "volumes (/root/.ssh)"),
        ("volumes: ['/srv/cluster/manager.sock:/s']", "volumes (/srv/cluster/manager.sock)"),
        ("volumes: ['//srv/../var/run/:/d:ro']", "volumes (/"),
        ("volumes: ['/{{.Service.Labels.to}}:/d'], deploy: {labels: {to: run}}", "volumes (/{{"),
    ],
)
def test_each_way_to_the_node_is_named(keys: str, named: str) -> None:
    (said,) = warnings(f"{{a: {{image: a, {keys}}}}}")
    assert f"services.a.{named}" in said


@pytest.mark.parametrize(
    "keys",
    [
        "cap_drop: [ALL], cap_add: [NET_BIND_SERVICE], security_opt: [no-new-privileges]",
        "volumes: ['/srv/data:/a', '/home/anna/shop/data:/b', '/var/lib/mysql:/c', '/srv/{{.Task.Slot}}:/d']",
        "volumes: ['/etc/localtime:/etc/localtime', '/etc/nginx:/a:ro', '/var/run/covey-metrics.sock:/m.sock']",
        "volumes: ['folder:/a', 'share:/b', 'plain:/c', /d], tmpfs: /run",
        "network_mode: host",
    ],
)
def test_what_is_usual_or_granted_is_not(keys: str) -> None:
    assert warnings(f"{{a: {{image: a, {keys}}}}}", "host-network") == []
