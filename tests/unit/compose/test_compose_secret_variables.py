"""Secrets of a stack as variables of its services: `x-env`, and the label."""

import pytest

from cli.compose import StackError, convert
from cli.compose.write import write_stack
from tests.support.stacks.stack_files import load, reader


def stack(keys: str) -> str:
    return f"{{services: {{a: {{image: a, {keys}}}}}, secrets: {{db: {{content: x}}}}, configs: {{c: {{content: x}}}}}}"


def secrets_of(text: str) -> list[tuple[str, str]]:
    (spec,) = convert(load(text), "shop", reader({})).services
    return [(each.target, each.env) for each in spec.task.container.secrets]


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ("secrets: [{source: db, x-env: A}]", [("db", "A")]),  # the target that `docker stack deploy` sends
        ("secrets: [db, {source: db, x-env: A}, {source: db, x-env: B}]", [("db", ""), ("", "A"), ("", "B")]),
        ("secrets: [{source: db, target: A}], deploy: {labels: {covey.secret-env: A}}", [("A", "A")]),
    ],
)
def test_a_secret_is_a_variable_also_in_the_printed_file(keys: str, expected: list[tuple[str, str]]) -> None:
    loaded = load(stack(keys))
    assert not loaded.warnings
    assert secrets_of(stack(keys)) == secrets_of(write_stack(loaded.stack)) == expected


@pytest.mark.parametrize(
    ("keys", "key"),
    [
        ("secrets: [{source: db, x-env: A, mode: 0400}]", "services.a.secrets.0.mode"),
        ("configs: [{source: c, x-env: A}]", "services.a.configs.0.x-env"),
    ],
)
def test_keys_without_an_effect_are_named(keys: str, key: str) -> None:
    assert [each.key for each in load(stack(keys)).warnings] == [key]
    secrets_of(stack(keys))


@pytest.mark.parametrize(
    ("keys", "said"),
    [
        ("secrets: [{source: db, x-env: 'A B'}]", "secrets.0.x-env: this is not the name of a variable"),
        ("secrets: [{source: db, x-env: A}], environment: {A: b}", "a.secrets: .*A is a plain variable too"),
        (
            "secrets: [db], deploy: {labels: {covey.secret-env: A}}",
            "covey.secret-env: no secret .* target 'A'",
        ),
    ],
)
def test_mistakes_are_refused_at_their_keys(keys: str, said: str) -> None:
    with pytest.raises(StackError, match=said):
        secrets_of(stack(keys))
