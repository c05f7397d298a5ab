"""A deploy that changes nothing says that it does not follow mounted files."""

import pytest

from cli.deploy.mounted_files import mounted_file_notes
from covey.client.views import StackAction, StackDeployment, StackStep
from covey.model.specs import ContainerSpec, Mount, ServiceSpec, TaskSpec
from covey.model.stacks import StackSpecs
from covey.model.states import MountKind

BIND = MountKind.BIND


def notes(mount: Mount, action: StackAction = StackAction.KEEP) -> list[str]:
    specs = StackSpecs(services=(ServiceSpec("web", task=TaskSpec(ContainerSpec("web", mounts=(mount,)))),))
    return mounted_file_notes(
        specs, StackDeployment(steps=(StackStep(action=action, kind="service", name="web"),))
    )


@pytest.mark.parametrize(
    "mount",
    [
        Mount(BIND, "/srv/shop/app.conf", "/etc/app.conf"),
        Mount(BIND, "/srv/shop/nginx", "/etc/nginx", read_only=True),
        Mount(BIND, __file__, "/etc/caddy/Caddyfile"),
    ],
)
def test_the_note_names_the_file_and_configs(mount: Mount) -> None:
    (note,) = notes(mount)
    assert mount.source in note
    assert "`configs`" in note
    assert not notes(mount, StackAction.UPDATE)


@pytest.mark.parametrize(
    "mount",
    [
        Mount(BIND, "/srv/shop/data", "/data"),
        Mount(BIND, "/etc/localtime", "/etc/localtime", read_only=True),
        Mount(BIND, "/var/run/docker.sock", "/var/run/docker.sock", read_only=True),
        Mount(MountKind.VOLUME, "settings", "/etc/app.d", read_only=True),
    ],
)
def test_data_and_the_paths_of_the_system_get_none(mount: Mount) -> None:
    assert not notes(mount)
