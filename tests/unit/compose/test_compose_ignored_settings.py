"""A setting that has no effect, and does no harm by that, is named in a warning."""

import pytest

from cli.compose import convert
from cli.compose.problems import StackError
from covey.model.states import RestartCondition
from tests.support.stacks.stack_files import load, reader, web_with_volumes

ANY, NONE, ON_FAILURE = RestartCondition.ANY, RestartCondition.NONE, RestartCondition.ON_FAILURE


def warnings(*files: str) -> list[str]:
    return [str(each) for each in load(*files).warnings]


@pytest.mark.parametrize(
    ("restart", "policy", "condition", "is_warned"),
    [
        ("'no'", "", NONE, False),
        ("no", "", NONE, False),
        ("false", "", NONE, False),
        ("always", "", ANY, False),
        ("unless-stopped", "", ANY, False),
        ("on-failure:3", "", ON_FAILURE, False),
        ("'no'", "{condition: none}", NONE, False),
        ("'no'", "{delay: 1s}", NONE, False),
        ("'no'", "{condition: any}", ANY, True),
        ("always", "{delay: 1s}", ANY, False),
        ("always", "{condition: none}", NONE, True),
        ("on-failure:3", "{condition: on-failure}", ON_FAILURE, True),
        ("on-failure:3", "{condition: on-failure, max_attempts: 3}", ON_FAILURE, False),
    ],
)
def test_restart(restart: str, policy: str, condition: RestartCondition, is_warned: bool) -> None:
    """The policy is in a second file, as where somebody adapts a plain Compose file."""
    loaded = load(
        web_with_volumes(f"restart: {restart}"), web_with_volumes(f"deploy: {{restart_policy: {policy} }}")
    )
    assert convert(loaded, "shop", reader({})).services[1].task.restart.condition is condition
    said = [(each.key, "deploy.restart_policy" in each.message) for each in loaded.warnings]
    assert said == [("services.web.restart", True)] * is_warned


@pytest.mark.parametrize(
    ("file", "said"),
    [
        (web_with_volumes("depends_on: {db: {required: false}}"), "required: false has no effect"),
        (
            web_with_volumes("x-scheduler: airflow"),
            "x-scheduler: this has no effect; did you mean x-schedule?",
        ),
        (web_with_volumes("x-cron: &nightly '@daily'"), "did you mean x-schedule?"),
        (web_with_volumes("x-placement: {zone: a}"), "did you mean x-place?"),
        (web_with_volumes("deploy: {x-canary: a}"), "did you mean x-update-canary, beside deploy and image?"),
        (web_with_volumes("pull_policy: daily"), "daily has no effect: each deploy looks for a new image"),
        (web_with_volumes("pull_policy: every_12h"), "every_12h has no effect"),
        (web_with_volumes("pull_policy: build"), "build has no effect without a build"),
        (
            web_with_volumes("network_mode: bridge"),
            "network_mode: this has no effect",
        ),
        (web_with_volumes("container_name: db"), "'db' has no effect: another service has this name as well"),
        (web_with_volumes("container_name: _web"), "'_web' has no effect: it is not a DNS name"),
        (
            web_with_volumes("deploy: {placement: {preferences: [{spread: node.id}]}}"),
            "'node.id' has no effect",
        ),
        (
            web_with_volumes("working_dir: $A$A, hostname: '${A}${B:-}'"),
            "working_dir: the variable A is not set;",
        ),
        (
            web_with_volumes("scale: 2, deploy: {replicas: 0}"),
            "scale: this has no effect; deploy.replicas takes precedence",
        ),
        (
            web_with_volumes("mem_limit: 1g, deploy: {resources: {limits: {memory: 2g}}}"),
            "mem_limit: this has no effect",
        ),
        (web_with_volumes("volumes: ['data:/a:rshared']"), "'rshared' has no effect on a volume"),
        (
            web_with_volumes("") + "networks: {default: {ipam: {options: {a: b}}}}",
            "ipam.options: this has no effect",
        ),
        (
            web_with_volumes(
                "deploy: {resources: {reservations: {devices: [{capabilities: [gpu], options: {a: b}}]}}}"
            ),
            "options: this has no effect",
        ),
    ],
)
def test_other_settings(file: str, said: str) -> None:
    (warning,) = warnings(file)
    assert said in warning


def test_a_user_namespace_takes_any_letter_case() -> None:
    loaded = load(web_with_volumes("userns_mode: Private"))
    assert convert(loaded, "shop", reader({})).services[1].task.container.userns_mode == "private"
    assert not loaded.warnings
    assert not warnings(web_with_volumes("userns_mode: HOST"))
    with pytest.raises(StackError, match="did you mean userns_mode"):
        load(web_with_volumes("userns: private"))


def test_settings_that_agree_are_not_warned_of() -> None:
    assert not warnings(
        web_with_volumes(
            "scale: 2, deploy: {replicas: 2}, depends_on: {db: {required: true}}, ports: !!seq []"
        )
    )


@pytest.mark.parametrize(
    "key", ["x-bake", "x-develop", "x-podman", "x-common", "x-role", "x-env", "x-aws-policies"]
)
def test_extensions_of_others_are_not_warned_of(key: str) -> None:
    assert warnings(web_with_volumes(f"{key}: a") + "x-route: anchors stand here\n") == []


def test_the_options_of_a_bridge_do_not_reach_the_cluster() -> None:
    options = "{com.docker.network.bridge.name: br-shop, com.docker.network.driver.mtu: 1400}"
    loaded = load(web_with_volumes("") + f"networks: {{default: {{driver: bridge, driver_opts: {options}}}}}")
    assert convert(loaded, "shop", reader({})).networks[0].options == {
        "com.docker.network.driver.mtu": "1400"
    }


def test_typographic_quotes_in_a_dotenv_file_are_named_without_the_value() -> None:
    (warning,) = load(web_with_volumes("user: $A"), env="A=\u201csecret b\u201d\n").warnings
    assert "A: the typographic quotes are a part of the value" in str(warning)
    assert "secret" not in str(warning)
