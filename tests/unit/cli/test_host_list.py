"""Several managers in `COVEY_HOST`, of which none answers. `tests/e2e/managers` has those that do."""

from pathlib import Path

import click
import pytest

from cli.app import UNREACHABLE, USAGE, covey, run_command
from cli.host_list import ON_ONE_HOST, WITHOUT_MANAGER, read_hosts


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    found = [f"unix://{tmp_path}/{name}/covey.sock" for name in ("m1", "m2")]
    monkeypatch.setenv("COVEY_HOST", ", ".join(found))
    return found


@pytest.mark.parametrize("words", ["service ls", "ps", "trash ls", "route acme show", "container prune -f"])
def test_the_error_has_the_reason_of_each(
    words: str, hosts: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_command(words.split()) == UNREACHABLE
    first, *reasons = capsys.readouterr().err.splitlines()
    assert first == "Error: no manager in COVEY_HOST answers:"
    assert [each.split()[0] for each in reasons] == [f"{each}:" for each in hosts]


@pytest.mark.parametrize(
    "words", ["init", "leave --force", "unlock", "node set-address --listen-addr 127.0.0.1"]
)
def test_a_command_that_acts_on_the_host_refuses_a_list(
    words: str, hosts: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_command(words.split()) == USAGE
    assert f"names 2 hosts; name one, as in `covey -H {hosts[0]} ...`" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("first", "advised"),
    [
        ("tcp://127.0.0.1:1", "ssh://127.0.0.1"),
        ("tcp://[::1]:1", "ssh://[::1]"),
        ("ssh://me@127.0.0.1:1", "ssh://me@127.0.0.1:1"),
    ],
)
def test_the_refusal_advises_an_address_that_reaches_the_host_itself(
    first: str, advised: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_command(["-H", f"{first},tcp://127.0.0.1:2", "leave"]) == USAGE
    assert f"`covey -H {advised} ...`" in capsys.readouterr().err


def test_a_command_for_this_machine_is_advised_no_other(capsys: pytest.CaptureFixture[str]) -> None:
    assert run_command(["-H", "ssh://127.0.0.1:1,tcp://127.0.0.1:2", "system", "dial-stdio"]) == USAGE
    assert "run it on the host that you mean, as in `covey -H unix:///" in capsys.readouterr().err


@pytest.mark.usefixtures("hosts")
@pytest.mark.parametrize("words", ["service ls --help", "init --help", "trash ls --help", "completion bash"])
def test_help_needs_no_manager(words: str) -> None:
    assert run_command(words.split()) == 0


def test_each_address_needs_its_scheme(capsys: pytest.CaptureFixture[str]) -> None:
    assert run_command(["-H", "ssh://m1,m2", "service", "ls"]) == USAGE
    assert "write it like ssh://root@m1,ssh://root@m2" in capsys.readouterr().err


def test_the_path_of_a_socket_may_have_a_comma() -> None:
    assert read_hosts(click.Context(covey), "unix:///a,b/covey.sock").daemon_socket == Path("/a,b/covey.sock")


@pytest.mark.parametrize("name", sorted(ON_ONE_HOST | WITHOUT_MANAGER))
def test_the_listed_commands_exist(name: str) -> None:
    command = covey
    for word in name.split():
        command = command.get_command(click.Context(command), word)
    assert command.name == word
