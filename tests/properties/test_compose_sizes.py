"""However a stack file repeats something, its specs stay within the limits, or it is refused for its size."""

from collections.abc import Callable
from unittest.mock import patch

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cli.compose import ProjectOptions, convert, find_project, load_project, load_stack
from covey import limits
from covey.errors import InvalidArgument
from covey.model.stacks import StackSpecs
from tests.support.runs.campaign import examples
from tests.support.runs.caps import capped
from tests.support.stacks.stack_files import FOLDER, reader

Files = dict[str, str]
MAIN = "compose.yaml"


def services(count: int, keys: str) -> str:
    return "services:\n" + "".join(f"  s{n}: {{image: a, {keys}}}\n" for n in range(count))


def repeated(count: int, template: str) -> str:
    return ", ".join(template.replace("#", str(n)) for n in range(count))


# Each gives the files in which a text is used so many times.
WAYS: dict[str, Callable[[str, int], Files]] = {
    "aliases": lambda text, n: {MAIN: f"x-a: &a {text}\n" + services(1, f"command: [{repeated(n, '*a')}]")},
    "merge keys": lambda text, n: {MAIN: f"x-a: &a {{command: [{text}]}}\n" + services(n, "<<: *a")},
    "extends": lambda text, n: {
        MAIN: services(n, "extends: {file: b, service: s0}"),
        "b": services(1, f"command: [{text}]"),
    },
    "a variable in a base": lambda text, n: {
        MAIN: services(n, "extends: {file: b, service: s0}"),
        "b": services(1, "command: [$A]"),
        ".env": f"A={text}",
    },
    "env_file": lambda text, n: {MAIN: services(n, "env_file: e"), "e": f"A={text}"},
    "a variable of the shell": lambda text, n: {MAIN: services(n, "environment: [A]"), "shell": text},
    "options of a volume": lambda text, n: {
        MAIN: services(1, f"volumes: [{repeated(n, 'data:/d#')}]")
        + f"volumes: {{data: {{driver_opts: {{type: nfs, device: {text}}}}}}}"
    },
    "labels of a volume": lambda text, n: {
        MAIN: services(n, "volumes: [data:/d]") + f"volumes: {{data: {{labels: {{a: {text}}}}}}}"
    },
    "files of configs": lambda text, n: {
        MAIN: services(1, f"configs: [{repeated(n, 'c#')}]") + f"configs: {{{repeated(n, 'c#: {file: f}')}}}",
        "f": text,
    },
}


def deployed(files: Files, as_project: bool) -> StackSpecs:
    read, shell = reader(files), {"A": files["shell"]} if "shell" in files else {}
    if as_project:
        loaded = load_project(find_project(ProjectOptions(), shell, read, FOLDER), read)
    else:
        loaded = load_stack([MAIN], shell, read, FOLDER)
    return convert(loaded, "shop", read)


@pytest.mark.parametrize("way", WAYS)
@settings(max_examples=examples(60))
@given(length=st.integers(1, 4000), times=st.integers(1, 24), as_project=st.booleans())
def test_a_stack_is_refused_when_its_texts_exceed_the_limit(
    way: str, length: int, times: int, as_project: bool
) -> None:
    most, files = 20_000, WAYS[way]("x" * length, times)
    with patch.object(limits, "stack_chars_max", most):
        if length * times > most:
            with pytest.raises(InvalidArgument, match=f"more than {most} characters"):
                deployed(files, as_project)
        else:  # the most that leaves room for the anchor or the base, and for the keys
            fitting = min(times, most // (length + 100) - 2)
            specs = deployed(WAYS[way]("x" * length, fitting), as_project)
            assert msgspec.msgpack.encode(specs).count(b"x" * length) >= fitting


@settings(max_examples=examples(100))
@given(ports=st.integers(1, 150), variables=st.integers(1, 400), count=st.integers(1, 6))
def test_ports_and_variables_count_as_values(ports: int, variables: int, count: int) -> None:
    keys = f"env_file: e, ports: [{{target: 10001-{10_000 + ports}, mode: host}}]"
    files = {MAIN: services(count, keys), "e": "".join(f"A{n}=\n" for n in range(variables))}
    values = count * (7 + variables + 5 * ports)
    with patch.object(limits, "stack_values_max", values):
        assert len(deployed(files, as_project=False).services) == count
    with (
        patch.object(limits, "stack_values_max", values - 1),
        pytest.raises(InvalidArgument, match=f"more than {values - 1} values"),
    ):
        deployed(files, as_project=False)


@pytest.mark.parametrize("as_project", [False, True])
@pytest.mark.parametrize("way", WAYS)
def test_gigabytes_are_refused_before_they_are_made(way: str, as_project: bool) -> None:
    with capped(), pytest.raises(InvalidArgument, match=r"more than \d+ characters") as refusal:
        deployed(WAYS[way]("x" * 1_000_000, 1_000), as_project)
    assert len(str(refusal.value)) < 250
