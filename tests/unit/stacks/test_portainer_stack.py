"""The stack for Portainer."""

import re
from pathlib import Path

from cli.compose import convert, load_stack, read_file
from covey.model.specs import file_target
from covey.model.states import MountKind
from covey.validation.validate import check_service

FOLDER = Path(__file__).parents[3] / "deploy" / "portainer"


def test_it_has_a_fixed_version_a_password_from_the_start_and_no_files_of_the_host() -> None:
    loaded = load_stack([str(FOLDER / "stack.yml")], {"PORTAINER_NODE": "m1"}, read_file, str(FOLDER))
    assert not loaded.warnings
    services = convert(loaded, "portainer", read_file).services
    for service in services:
        check_service(service)
    agent, server = (each.task.container for each in sorted(services, key=lambda each: each.name))
    (version,) = {each.image.partition(":")[2] for each in (agent, server)}
    assert re.fullmatch(r"\d+\.\d+\.\d+", version)
    (password,) = server.secrets
    assert f"--admin-password-file={file_target('secret', password)}" in server.args
    assert [each.source for each in agent.mounts if each.kind is MountKind.BIND] == ["/var/run/docker.sock"]
