"""What Tab offers, as far as it needs no cluster."""

import re

import click
import pytest

from cli.app import OK, covey, run_command
from cli.completion import COMPLETION_VARIABLE
from cli.completion.shells import SHELLS, completer
from cli.completion.values import WORDS, OfferedName, completing
from tests.compat.surface.commands import tree

COMMANDS = {path.removeprefix("covey "): command for path, command in tree()}


@pytest.mark.parametrize(
    ("line", "offered"),
    [
        ("serv", "service"),
        ("service sca", "scale"),
        ("help serv", "service"),
        ("help service sca", "scale"),
        ("dev u", "up"),
        ("--ho", "--host"),
        ("swarm init --adv", "--advertise-addr"),
        ("node update --availability d", "drain"),
        ("node update --availability=d", "--availability=drain"),
        ("stack deploy -c ", "file"),
        ("compose -f ", "file"),
        ("node add --package ", "file"),
        ("cp ", "file"),
        ("build ", "file"),
        ("secret create ", ""),
        ("compose logs ", ""),
        ("nosuch ", ""),
        ("commit ", ""),
        ("service ls --quiet=maybe ", ""),
        ("-H nonsense service ps ", ""),
    ],
)
def test_what_is_offered(line: str, offered: str, capsys: pytest.CaptureFixture[str]) -> None:
    *words, incomplete = line.split(" ")
    found = completer(covey, "zsh").get_completions(words, incomplete)
    assert " ".join(each.value if each.type == "plain" else each.type for each in found) == offered
    assert capsys.readouterr() == ("", "")


def test_words_that_bash_has_split_are_joined(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COMP_WORDS", "covey -H ssh : //root @ m1 node update --role = m")
    monkeypatch.setenv("COMP_CWORD", "11")
    bash = completer(covey, "bash")
    assert bash.get_completion_args() == (["-H", "ssh://root@m1", "node", "update"], "--role=m")
    assert bash.complete() == "plain,manager"


def test_fish_gets_a_description_that_it_does_not_cut() -> None:
    (found,) = completer(covey, "fish").get_completions([], "leav")
    assert found.help == "Remove this host from its cluster and stop its tasks"


@pytest.mark.parametrize("shell", SHELLS)
def test_the_command_prints_the_script_of_the_debian_package(
    shell: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_command(["completion", shell]) == OK
    script = capsys.readouterr().out
    monkeypatch.setenv(COMPLETION_VARIABLE, f"{shell}_source")  # as deploy/deb/build.sh asks for it
    with pytest.raises(SystemExit):
        run_command([])
    assert capsys.readouterr().out == script
    assert f"{COMPLETION_VARIABLE}={shell}_complete" in script


def test_whatever_takes_a_service_or_a_node_offers_names() -> None:
    without = set[str]()
    for path, command in COMMANDS.items():
        words = tuple(path.split())
        if words[0] in ("compose", "migrate", "dev"):  # their names are not those of this cluster
            continue
        for each in completing(command, words).params:
            named = re.search(r"SERVICE|NODE|TASK", each.metavar or "") or each.name in ("node", "service")
            is_target = words[0] in ("service", "node") and isinstance(each, click.Argument)
            if (named or is_target) and not isinstance(each.type, OfferedName):
                without.add(f"{path} {each.name}")
    assert without == {"service create image", "service create args", "node add login"}, (
        "see completion/values.py"
    )


def test_the_exceptions_name_parameters_that_exist() -> None:
    for key in WORDS:
        path, _, word = key.rpartition(" ")
        assert any(
            word in (*each.opts, each.human_readable_name.strip(".")) for each in COMMANDS[path].params
        ), key
