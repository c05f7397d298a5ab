"""The real OpenTofu with the provider `docker`: the plan after an apply is empty."""

import shutil
from pathlib import Path

import pytest

from tests.clients.single_host import SCENARIOS, SingleHost
from tests.support.docker_api.real_programs import program

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

PROVIDER = "terraform-provider-docker"


def write_project(folder: Path) -> None:
    """With these settings OpenTofu takes the installed provider, needs no `init`, and asks no registry."""
    of_conda_forge = program("tofu").parents[1].glob(f"plugins/**/{PROVIDER}*")
    provider = next(of_conda_forge, None) or program(PROVIDER)
    overrides = f'dev_overrides {{ "kreuzwerker/docker" = "{provider.parent}" }}'
    (folder / ".tofurc").write_text(f"provider_installation {{\n{overrides}\n}}\n")
    shutil.copy(SCENARIOS / "containers.tf", folder)


def test_opentofu_creates_containers_once(host: SingleHost, tmp_path: Path) -> None:
    def tofu(*arguments: str) -> str:
        images = {"TF_VAR_image": host.image, "TF_VAR_checked_image": host.checked_image}
        return host.run(tmp_path, program("tofu"), *arguments, "-no-color", CHECKPOINT_DISABLE="1", **images)

    write_project(tmp_path)
    assert "done" in tofu("apply", "-auto-approve").rpartition("Outputs:")[2]
    first = host.containers()
    assert first.keys() == {"plain", "full", "checked", "job"}
    assert host.inspect("full")["NetworkSettings"]["Networks"].keys() == {"front", "back"}
    assert host.inspect("checked")["State"]["Health"]["Status"] == "healthy"
    assert host.fetch("http://127.0.0.1:8080/uploaded") == "before the start"
    assert host.fetch("http://www/", "checked") == "hello"
    host.docker("exec", "full", "touch", "/files/shared")
    assert host.docker("exec", "checked", "ls", "/files") == ["shared"]
    assert "No changes." in tofu("plan", "-detailed-exitcode")

    assert "0 added, 1 changed, 0 destroyed" in tofu("apply", "-auto-approve", "-var=restart=always")
    assert "No changes." in tofu("plan", "-detailed-exitcode", "-var=restart=always")
    assert host.containers() == first

    tofu("destroy", "-auto-approve")
    assert not host.containers()
    assert not host.docker("volume", "ls", "--quiet")
    assert not {"front", "back"} & set(host.docker("network", "ls", "--format={{.Name}}"))
