"""Tests all commands without a cluster: their help, their examples, and usage errors."""

import asyncio
from collections.abc import Iterator

import click
import pytest

from cli.app import USAGE, covey, run_command
from covey import limits
from covey.client.retry import retry_on_conflict
from covey.errors import Conflict
from covey.model.names import unused_name

OURS = ("init", "join", "leave", "info", "version", "join-token", "node", "service", "network")


def leaves(command: click.Command, path: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], click.Command]]:
    if not isinstance(command, click.Group):
        yield path, command
        return
    context = click.Context(command)
    for name in command.list_commands(context):
        below = command.get_command(context, name)
        if below is not None and (path or name in OURS):
            yield from leaves(below, (*path, name))


LEAVES = list(leaves(covey, ()))


@pytest.mark.parametrize(("path", "command"), LEAVES, ids=[" ".join(path) for path, _ in LEAVES])
def test_every_command_has_help_with_an_example(path: tuple[str, ...], command: click.Command) -> None:
    names = covey.context_settings["help_option_names"]  # click keeps what it made first
    text = command.get_help(click.Context(command, info_name=path[-1], help_option_names=names))
    assert command.help
    assert f"  covey {' '.join(path)}" in text.partition("Example")[2]
    for parameter in command.params:
        if isinstance(parameter, click.Option):
            assert parameter.help, f"{parameter.name} has no help"


def test_all_commands_exist() -> None:
    assert {" ".join(path) for path, _ in LEAVES} >= {
        *("init", "join", "leave", "info", "version", "join-token"),
        *(f"node {verb}" for verb in ("ls", "inspect", "ps", "update", "rm")),
        *(f"service {verb}" for verb in ("create", "ls", "ps", "inspect", "scale", "update", "rm", "logs")),
        *(f"network {verb}" for verb in ("create", "ls", "inspect", "rm")),
    }


@pytest.mark.parametrize(
    ("words", "says"),
    [
        ("service create --publish 99999:80 img", "'99999:80': '99999' is not between 1 and 65535"),
        ("service create --mode global --replicas 2 img", "--replicas 2: a global service"),
        ("service create --constraint node.color==red img", "unknown key 'node.color'"),
        ("service create --env-file /nonexistent img", "/nonexistent"),
        ("service create IMAGE", "'IMAGE'"),
        ("service create", "Missing argument 'IMAGE'"),
        ("service scale web", "'web' is not SERVICE=REPLICAS"),
        ("stats --since 7days", "'7days' is not a time"),
        ("service logs --since never web", "'never' is not a time"),
        ("service ls --filter color=red", "the keys are id, name, mode, label"),
        ("network create --gateway 10.0.0.1 n", "--gateway 10.0.0.1: there is no subnet for it"),
        ("join --token nonsense 10.0.0.1", "a join token begins with"),
        ("node update --role king m1", "'king' is not one of"),
        ("nosuch", "No such command 'nosuch'"),
        ("service create --replicas abc img", "'abc' is not a whole number from 0 to 1000000000"),
        ("service create --replicas -1 img", "'-1' is not a whole number from 0 to"),
        ("service rollback --to 0 web", "'0' is not a whole number from 1 to"),
        ("service ls --filter mode=globl", "unknown mode 'globl'; use one of replicated, global"),
        ("service ps --filter desired-state=up web", "unknown desired-state 'up'; use one of new, "),
        ("node ls --filter role=boss", "unknown role 'boss'; use one of worker, manager"),
        ("-H http://x service ls", "'http://x' is not the socket of a coveyd"),
        (
            "service update --rollback-failure-action rollback web",
            "'rollback' is not one of 'pause', 'continue'",
        ),
        ("service create --limit-pids 99999999999999999999 img", "'--limit-pids'"),
        ("service create --ulimit nofile=99999999999999999999 img", "is not a ulimit"),
        ("service scale web=99999999999999999999", "is not SERVICE=REPLICAS"),
        ("service logs --tail 99999999999999999999 web", "is not a number of lines"),
        ("service create --env A=\udcff img", "is not valid UTF-8"),
        ("service logs --tail few web", "'few' is not a number of lines"),
        ("join 10.0.0.1", "Missing option '--token'"),
    ],
)
def test_wrong_usage_names_the_value(
    words: str, says: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("DOCKER_CONFIG", "XDG_RUNTIME_DIR", "HOME"):
        monkeypatch.setenv(name, "/nonexistent")
    monkeypatch.delenv("REGISTRY_AUTH_FILE", raising=False)
    assert run_command(words.split()) == USAGE
    shown = capsys.readouterr()
    assert says in shown.err
    assert not shown.out


def test_the_next_free_name_fits_and_ignores_case() -> None:
    assert unused_name("web", {"web"}) == "web-2"
    assert unused_name("Web", {"web", "WEB-2", "web-4"}) == "Web-3"
    assert len(unused_name("x" * limits.name_length_chars_max, {"x"})) <= limits.name_length_chars_max


def test_help_exits_with_0(capsys: pytest.CaptureFixture[str]) -> None:
    assert run_command(["--help"]) == 0
    assert "Exit codes: 0 success; 1 refused" in capsys.readouterr().out
    assert run_command(["service", "create", "-h"]) == 0


def test_a_change_is_retried_after_a_conflict_but_not_forever(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(limits, "conflict_retry_ms", 0)
    tried = 0

    async def act() -> str:
        nonlocal tried
        tried += 1
        if tried <= refused:
            raise Conflict("changed since it was read")
        return "done"

    refused = 2
    assert asyncio.run(retry_on_conflict(act)) == "done"
    tried, refused = 0, 1000
    with pytest.raises(Conflict):
        asyncio.run(retry_on_conflict(act))
    assert tried == limits.conflict_retries_max + 1
