"""In which order the images of services are built."""

import pytest

from cli.deploy.build_order import bases_in_dockerfile, build_order, service_contexts
from covey.builds.builder_process import Build
from covey.errors import InvalidArgument
from tests.support.stacks.stack_files import load


def test_bases_come_first_and_then_dependencies() -> None:
    text = "services: {a: {build: ., depends_on: [b]}, b: {image: b, depends_on: [c]}, c: {build: .}, d: {build: .}}"
    services = load(text).stack.services
    assert build_order(services, {"a": [], "c": [], "d": []}) == ["c", "a", "d"]
    assert build_order(services, {"a": [], "c": ["d"], "d": ["a"]}) == ["a", "d", "c"]


def test_a_dockerfile_names_its_bases() -> None:
    text = "ARG B=other\nFROM $B AS stage\nFROM own\nCOPY --from=tools:2 a /\nCOPY --from=stage a /"
    build = Build("/", ("own:latest",), dockerfile_text=text, flags={"build_arg": ("B=base",)})
    names = {key: [f"{key}:latest"] for key in ("own", "base", "other", "stage")} | {
        "tools": ["t:1", "tools:2"]
    }
    assert bases_in_dockerfile(build, names) == ["base", "tools"]


@pytest.mark.parametrize(
    ("named", "says"),
    [
        ("none", "not a service with a build"),
        ("db", "not a service with"),
        ("off", "its profile"),
        ("b", "form a cycle with"),
    ],
)
def test_a_context_must_be_a_service_that_can_be_built_first(named: str, says: str) -> None:
    a, b = (f"{{build: {{additional_contexts: {{x: 'service:{each}'}}}}}}" for each in (named, "a"))
    services = load(f"services: {{a: {a}, b: {b}, db: {{image: db}}}}").stack.services
    with pytest.raises(InvalidArgument, match=says):
        service_contexts(services, "a", ["off"])
