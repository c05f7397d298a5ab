"""What a release offered is still offered: tests/compat/surface.txt has all of it, a line each."""

import pkgutil
import re
import subprocess
import sys
from pathlib import Path

import covey.model
from tests.compat.surface import python_api
from tests.compat.surface.__main__ import LIST, demands, public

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


def test_a_python_name_is_public_only_once_it_is_listed() -> None:
    everything, items = set(LIST.read_text().splitlines()), list(python_api.items())
    for name in (
        "covey.client.actions.plan_scaling",
        "covey.client.views.StoredKind",
        "covey.client.volume_moves.RENEW_S",
        "covey.client.volume_moves.VolumeMover.run",
    ):
        its = {line for line in everything if re.search(rf" {name}\b", line)}
        assert its
        assert not its & public(everything - its, items)
        assert its <= public(everything - its, items, [name])


def test_fields_and_arguments_of_what_is_listed_are_public() -> None:
    everything = set(LIST.read_text().splitlines())
    new = {"python covey.client.views.StoredKind.count", "python covey.client.actions.plan_scaling(replicas)"}
    assert new <= public(everything - new, python_api.items())


def test_the_page_of_the_client_names_only_what_is_public() -> None:
    page = (ROOT / "docs/reference/python-client.md").read_text()
    names = re.findall(r"`(covey\.\w+\.[\w.]+)`", page)
    for module, imported in re.findall(r"(?m)^from (covey\S+) import (.+)", page):
        names += [f"{module}.{name}" for name in imported.split(", ")]
    methods = re.findall(r"`(\w+)`", page.partition("| Of | Read | Change |")[2].partition("\n\n")[0])
    assert methods
    names += [f"covey.client.cluster.ClusterClient.{name}" for name in methods]
    assert {f"python {name}" for name in names} - set(LIST.read_text().splitlines()) == set()


def test_the_description_of_the_model_lists_each_of_its_modules_once() -> None:
    rows = (line for line in covey.model.__doc__.splitlines() if line.startswith("|"))
    listed = [name for row in rows for name in re.findall(r"`(\w+)`", row)]
    assert sorted(listed) == sorted(each.name for each in pkgutil.iter_modules(covey.model.__path__))
