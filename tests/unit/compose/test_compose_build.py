"""What `build` says, and when its problems count."""

import pytest

from cli.compose import StackError, convert, write_stack
from cli.compose.read_build import built_image_name
from cli.compose.stack import ComposeBuild
from cli.deploy.builds import with_pull_flag
from covey.model.images import reference
from tests.support.stacks.stack_files import load, reader


def web(keys: str, rest: str = "") -> str:
    return f"services: {{web: {{{keys}}}}}\n{rest}"


def build_of(*files: str) -> ComposeBuild:
    found = load(*files).stack.services["web"].build
    assert found
    return found


@pytest.mark.parametrize("keys", ["build: .", "build: ., pull_policy: build"])
def test_only_pull_always_pulls_the_base_images(keys: str) -> None:
    flags = "always", "missing", "never", "policy"
    builds = [with_pull_flag(load(web(keys)), each).stack.services["web"].build for each in flags]
    assert [each.pull for each in builds] == [True, False, False, False]


def test_build_alone_is_enough() -> None:
    loaded = load(web("build: ./src"))
    (spec,) = convert(loaded, "Shop", reader({})).services
    assert spec.task.container.image == "shop-web:latest"
    assert not loaded.warnings


@pytest.mark.parametrize("stack", ["a", "A_b", "a-", "a_", "a___b"])
def test_every_stack_has_valid_names_for_its_images(stack: str) -> None:
    assert reference.parse(built_image_name(stack, "Web_1")).registry == reference.DOCKER_HUB


def test_later_files_add_to_a_build_and_keep_its_context() -> None:
    first, second = (
        web("build: {context: src, args: [A=1, B=1]}"),
        web("build: {target: dev, args: {B: '2'}}"),
    )
    folder = build_of(web("build: {target: dev}")).context
    assert build_of(first, second) == ComposeBuild(f"{folder}/src", args={"A": "1", "B": "2"}, target="dev")
    assert build_of(first, web("build: /other")) == ComposeBuild("/other", args={"A": "1", "B": "1"})


def test_a_context_in_place_of_a_map_keeps_what_is_extended() -> None:
    text = "services: {base: {build: {context: /a, target: dev}}, web: {extends: base, build: /b}}"
    assert build_of(text) == ComposeBuild("/b", target="dev")


def test_an_address_is_no_path() -> None:
    assert (
        build_of(web("build: 'https://example.com/a.git#main'")).context == "https://example.com/a.git#main"
    )


def test_a_service_is_no_path() -> None:
    assert build_of(web("build: {additional_contexts: {a: 'service:b'}}")).additional_contexts == {
        "a": "service:b"
    }


@pytest.mark.parametrize(
    ("keys", "platform", "says"),
    [
        ("build: ., platform: linux/arm64", "linux/arm64", ""),
        ("build: ., platform: arm64", "", "write it like linux/arm64"),
        ("image: a, platform: linux/arm64", "", "use a constraint"),
    ],
)
def test_platform_counts_for_builds(keys: str, platform: str, says: str) -> None:
    loaded = load(web(keys))
    assert loaded.stack.services["web"].platform == platform
    assert [says in str(each) for each in loaded.warnings] == ([True] if says else [])


def test_a_printed_build_is_read_as_it_was() -> None:
    keys = 'dockerfile_inline: "FROM a\\nRUN echo $$A\\n", ssh: {k: key}, extra_hosts: {a: 10.0.0.1}, shm_size: 1g'
    stack = load(web(f"build: {{{keys}, secrets: [s]}}", "secrets: {s: {content: x}}")).stack
    assert load(write_stack(stack)).stack == stack


@pytest.mark.parametrize(
    ("build", "says"),
    [
        ("{contxt: .}", "did you mean context?"),
        ("[a]", "a list is not a string"),
        ("{dockerfile: a, dockerfile_inline: b}", "leave one out"),
        ("{secrets: [none]}", "the secret 'none' is not on this machine"),
    ],
)
def test_a_wrong_build_refuses_only_a_service_that_needs_it(build: str, says: str) -> None:
    with pytest.raises(StackError, match=r"^1\.yml:1:\d+: services\.web\.build") as refusal:
        load(web(f"build: {build}"))
    assert says in str(refusal.value)
    loaded = load(web(f"image: web, build: {build}"))
    assert convert(loaded, "shop", reader({})) == convert(load(web("image: web")), "shop", reader({}))
    with pytest.raises(StackError):
        loaded.problems.of_builds.check()
