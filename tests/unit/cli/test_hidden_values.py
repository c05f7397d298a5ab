"""Which texts of a change are hidden, and which stay readable."""

import pytest

from covey.model.difference import FieldChange
from covey.model.specs import ContainerSpec, ServiceSpec, TaskSpec
from covey.model.templates.credentials import credentials_in
from covey.wording.hidden_values import HiddenValues, without_values

ENV = (
    "DB_PASSWORD=it's/me",
    "PIN_SECRET=77",
    "DEBUG=1",
    "TLS=true",
    "PORT=8080",
    "TAG=web:1.2.3",
    "APP=shop",
)
SPEC = ServiceSpec(task=TaskSpec(container=ContainerSpec(env=ENV, args=("--requirepass", "sesame"))))


def shown(path: str, before: str, after: str, **variables: str) -> tuple[str, str]:
    changes = [FieldChange(path, before, after)]
    (change,) = HiddenValues([SPEC], changes, variables.items()).in_changes(changes)
    return change.before, change.after


def test_of_a_variable_only_an_empty_value_is_shown() -> None:
    assert shown("env DEBUG", "0", "1") == ("(hidden)", "(hidden)")
    assert shown("env A", "a", '""') == ("(hidden)", '""')
    assert shown("env A", "", "a") == ("", "(hidden)")


@pytest.mark.parametrize(
    ("path", "text", "hidden"),
    [
        ("args", "mysql '-pit'\"'\"'s/me'", "mysql '-p(hidden)'"),
        ("args", "open it%27s%2Fme", "open (hidden)"),
        ("args", "unlock 77 177", "unlock (hidden) 177"),
        ("args", "run shop workshop", "run (hidden) workshop"),
        ("args", "run --api-key=abc --token 'a b' -v", "run --api-key=(hidden) --token '(hidden)' -v"),
        ("entrypoint", "sh -c 'PGPASSWORD=abc psql'", "sh -c 'PGPASSWORD=(hidden) psql'"),
        ("health-cmd", "redis-cli -a sesame ping", "redis-cli -a (hidden) ping"),
        ("health-cmd", "curl -H 'Authorization: Bearer abc'", "curl -H 'Authorization: Bearer (hidden)'"),
        ("label db", "postgres://app:p@ss@db/x", "postgres://app:(hidden)@db/x"),
        ("log-opt splunk-token", "abc", "(hidden)"),
    ],
)
def test_values_are_hidden_in_free_texts(path: str, text: str, hidden: str) -> None:
    assert shown(path, "", text) == ("", hidden)
    assert shown(path, text, "") == ("(hidden)", "")


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("args", "serve --workers 1 --tls=true --port 8080"),
        ("args", "sh -c 'login --password=$PW --token-file /run/secrets/token'"),
        ("replicas", "1"),
        ("image", "web:1.2.3"),
        ("label com.docker.stack.image", "web:1.2.3"),
        ("mount /data", "volume shop"),
    ],
)
def test_the_rest_stays_readable(path: str, text: str) -> None:
    assert shown(path, "", text) == ("", text)


def test_the_earlier_value_of_a_variable_of_the_files_is_hidden_too() -> None:
    assert shown(
        "args", "run -n 1 -x old-one --y=old-one", "run -n 2 -x new-one --y=new-one", X="new-one"
    ) == (
        "run -n (hidden) -x (hidden)",
        "run -n 2 -x (hidden) --y=(hidden)",
    )


def test_an_earlier_value_is_hidden_when_the_files_no_longer_have_its_variable() -> None:
    assert shown("args", "run -x old-one -v", "run -v") == ("run (hidden) -v", "run -v")


def test_without_the_files_free_texts_are_hidden_as_a_whole() -> None:
    for path in (
        "args",
        "entrypoint",
        "health-cmd",
        "backup-command",
        "label a",
        "container-label a",
        "log-opt a",
    ):
        changes = [FieldChange(path, "run same-one", "run same-one -v"), FieldChange(path, "", "new-one")]
        assert [(each.before, each.after) for each in without_values(changes)] == [
            ("(hidden)", "(hidden)"),
            ("", "(hidden)"),
        ]
    readable = (
        FieldChange("image", "web:1", "web:2"),
        FieldChange("label traefik.enable", "true", "false"),
        FieldChange("health-cmd", "", "(no check)"),
    )
    assert without_values(readable) == readable


def test_a_message_loses_only_credentials() -> None:
    said = HiddenValues([SPEC]).in_message("task shop.1 failed (wrong: sesame; redis://:other@db)")
    assert said == "task shop.1 failed (wrong: (hidden); redis://:(hidden)@db)"


def test_a_long_credential_is_found_whole_and_those_within_it_are_not_read_to_its_end() -> None:
    text = "TOKEN=" * 10_000
    first, *inner = credentials_in(text)
    assert first == text.removeprefix("TOKEN=")
    assert max(map(len, inner)) == 1000
