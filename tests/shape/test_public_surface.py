"""What the user docs show is still offered: tests/compat/surface.txt has all of it, a line each."""

import pkgutil
import re
import subprocess
import sys
from pathlib import Path

import pytest

import covey.model
from tests.compat.surface import python_api
from tests.compat.surface.__main__ import LIST, demands

ROOT = Path(__file__).parents[2]


def test_everything_public_is_still_there() -> None:
    command = [sys.executable, "-m", "tests.compat.surface", "--check"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, f"{done.stdout}\n{done.stderr}"


def test_a_new_argument_needs_a_default() -> None:
    listed = {"python covey.client.f", "takes covey.client.f 1 x"}
    new = {
        "takes covey.client.f * y",
        "takes covey.client.f * z = 0",
        "python covey.client.g",
        "takes covey.client.g 1 x",
    }
    assert demands(listed, listed | new) == ["takes covey.client.f * y"]


def test_a_page_makes_public_what_it_names_and_the_types_of_that() -> None:
    lines = set(python_api.items("`covey.client.cluster.connect` gives a client, which has `get_node`."))
    assert lines >= {
        "takes covey.client.cluster.connect 1 host",
        "python covey.client.host.Host",
        "python covey.client.cluster.ClusterClient.get_node",
        "python covey.model.objects.Node.spec",
        "python covey.model.specs.NodeSpec.availability",
        "python covey.errors.NotFound",
    }
    private = ("ClusterClient.get_service", "ServiceSpec", "connect_daemon", "Channel")
    assert not [line for line in lines if any(name in line for name in private)]


def test_a_page_cannot_name_what_does_not_exist() -> None:
    with pytest.raises(AttributeError, match="no_such_call"):
        list(python_api.items("from covey.client.actions import scale_service, no_such_call"))


def test_the_calls_in_the_table_of_the_client_exist() -> None:
    table = python_api.section().partition("| Of | Read | Change |")[2].partition("\n\n")[0]
    methods = {f"python covey.client.cluster.ClusterClient.{name}" for name in re.findall(r"`(\w+)`", table)}
    assert methods
    assert methods <= set(LIST.read_text().splitlines())


def test_the_page_of_rpcs_calls_internal_what_is_not_listed() -> None:
    listed = set(re.findall(r"(?m)^rpc covey\.v1\.(\w+)\.(\w+)$", LIST.read_text()))
    parts = (ROOT / "docs/reference/rpcs.md").read_text().split("## Internal")
    public, internal = (set(re.findall(r"(?m)^\| (\w+) \| (\w+) \| (?:one|stream)", part)) for part in parts)
    assert public == listed
    assert ("Raft", "Replicate") in internal - listed


def test_the_description_of_the_model_lists_each_of_its_modules_once() -> None:
    rows = (line for line in covey.model.__doc__.splitlines() if line.startswith("|"))
    listed = [name for row in rows for name in re.findall(r"`(\w+)`", row)]
    assert sorted(listed) == sorted(each.name for each in pkgutil.iter_modules(covey.model.__path__))
