import pytest

from cli.compose import load_stack
from cli.compose.dotenv import parse_dotenv
from cli.compose.problems import Problems
from cli.compose.variables import substitute
from covey.errors import InvalidArgument
from tests.support.stacks.compose_cases import DOTENV, DOTENV_SHELL, REFUSED_DOTENV
from tests.support.stacks.stack_files import FOLDER, load, problems, reader

SHELL = {"A": "a", "EMPTY": "", "B_2": "b"}


@pytest.mark.parametrize(
    ("text", "filled"),
    [
        ("$A-${A}.$B_2", "a-a.b"),
        ("x${NONE}y$NONE", "xy"),
        ("$$A $${A}", "$A ${A}"),
        ("${NONE:-a b:/c}", "a b:/c"),
        ("${EMPTY:-x}${EMPTY-x}", "x"),
        ("${NONE-x}", "x"),
        ("${A:+x}${EMPTY:+x}${EMPTY+y}${NONE+x}", "xy"),
        ("${A:?x}${EMPTY?x}", "a"),
        ("${NONE:-${ALSO:-$A}}", "a"),
        ("${NONE:-}", ""),
        ("^a$ $1 $", "^a$ $1 $"),
    ],
)
def test_all_forms_are_filled_in(text: str, filled: str) -> None:
    assert substitute(text, SHELL.get).text == filled


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("${A", "has no }"),
        ("${}", "names no variable"),
        ("${A!x}", "is not a variable"),
        ("${NONE:?set it}", "the variable NONE is missing: set it"),
        ("${EMPTY:?}", "the variable EMPTY is missing;"),
        ("${X:-" * 20 + "}" * 20, "too many others"),
    ],
)
def test_wrong_ones_are_refused(text: str, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said):
        substitute(text, SHELL.get)


def test_a_dotenv_file_is_read_as_compose_reads_it() -> None:
    text = """
# a comment
PLAIN=a b # not this
export HASH=a#b
SINGLE='$A # "x"'
DOUBLE="$A\\n\\"x\\"" # but not this
LONG="one
two"
SHELL=${A}-${PLAIN}
EMPTY=
ALONE
"""
    assert parse_dotenv(text, ".env", SHELL.get, Problems()) == {
        "PLAIN": "a b",
        "HASH": "a#b",
        "SINGLE": '$A # "x"',
        "DOUBLE": 'a\n"x"',
        "LONG": "one\ntwo",
        "SHELL": "a-a b",
        "EMPTY": "",
    }


def test_a_wrong_line_of_a_dotenv_file_is_left_out_with_a_warning() -> None:
    noted = Problems()
    assert parse_dotenv("A=1\nwhat is this\nB=${secret\nC=3", ".env", SHELL.get, noted) == {
        "A": "1",
        "C": "3",
    }
    assert [str(each).partition(";")[0] for each in noted.warnings] == [
        ".env:2:1: this line is not NAME=VALUE, so it is ignored",
        ".env:3:1: B is ignored: a ${ in this text has no }",
    ]


USES_P = "services: {web: {image: web, environment: {P: '${P:-}'}}}"


@pytest.mark.parametrize(("text", "value"), DOTENV.items())
def test_values_of_a_dotenv_file(text: str, value: str) -> None:
    for saved in (text.encode(), text.replace("\n", "\r\n").encode("utf-8-sig") + b"\r\n"):
        assert load(USES_P, shell=DOTENV_SHELL, env=saved).stack.services["web"].environment == {"P": value}


@pytest.mark.parametrize(("text", "said"), REFUSED_DOTENV.items())
def test_wrong_quotes_are_refused_without_the_value(text: str, said: str) -> None:
    (problem,) = problems(USES_P, env=text)
    assert problem.startswith(f"{FOLDER}/.env:{said}")
    assert "secret" not in problem


def test_a_password_that_is_taken_for_a_variable_is_not_shown() -> None:
    (warning,) = load(USES_P, env="P=ab$secret").warnings
    assert str(warning).startswith(f"{FOLDER}/.env:1:1: P: a deploy would fail: a $ begins a variable that")
    assert "secret" not in str(warning)


@pytest.mark.parametrize(
    ("text", "filled", "differs"),
    [
        ("${A:-{x}}", "a}", True),
        ("${N:-{x}}", "{x}", False),
        ("${N:-{x}y}", "{xy}", True),
        ("{${A}}", "{a}", False),
    ],
)
def test_the_first_brace_ends_a_default_as_in_docker(text: str, filled: str, differs: bool) -> None:
    loaded = load(f"services: {{web: {{image: web, user: '{text}'}}}}", shell=SHELL)
    assert loaded.stack.services["web"].user == filled
    said = [each.message for each in loaded.warnings]
    assert [each.startswith("a deploy would fail: the first }") for each in said] == [True] * differs


def test_env_files_are_read_as_by_docker_and_a_warning_says_where_compose_differs() -> None:
    text = "services: {a: {image: a, env_file: a.env}, b: {image: b, env_file: [a.env, b.env]}}"
    files = {"a_env": "A='secret'\nB=5 # note\nC=${B}0\nSAME=a b#c\n", "b_env": "D=1\n"}
    loaded = load(text, **files)
    assert loaded.stack.services["a"].environment == {
        "A": "'secret'",
        "B": "5 # note",
        "C": "${B}0",
        "SAME": "a b#c",
    }
    (warning,) = map(str, loaded.warnings)
    assert warning.startswith(f"{FOLDER}/a.env: ")
    assert "Compose reads other values for A, B, C;" in warning
    assert "secret" not in warning
    assert not load("services: {a: {image: a, env_file: [{path: a.env, format: raw}]}}", **files).warnings
    assert "Compose refuses line 2;" in load(text, a_env='A=1\nB="x', b_env="").warnings[0].message
    refused = problems(text, a_env="export A=secret", b_env="")[0]
    assert refused.endswith("a.env, line 1: 'export A=...' is not NAME=VALUE: leave out export")


def test_the_project_name_is_that_of_the_command_if_the_files_have_a_name() -> None:
    text = "services: {web: {image: web, user: '${COMPOSE_PROJECT_NAME:-none}'}}"

    def user(text: str, shell: dict[str, str]) -> str:
        return load_stack(["a"], shell, reader({"a": text}), FOLDER, "test").stack.services["web"].user

    assert user(f"name: shop\n{text}", {}) == "test"
    assert user(f"name: shop\n{text}", {"COMPOSE_PROJECT_NAME": "own"}) == "own"
    assert user(text, {}) == "none", "as in Docker's stacks, which take this file"
