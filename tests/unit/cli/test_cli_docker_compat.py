"""Tests Docker's command lines: they work, or the error names the alternative."""

import errno
import sys

import click
import pytest

from cli.app import OK, REFUSED, USAGE, covey, run_command
from cli.docker_compat import misplaced_option, normalized, with_own_names
from cli.docker_words import COMMANDS_HERE, INSTEAD
from cli.options import enum_texts, has_label, matches_filters
from covey.model.states import ServiceModeKind


def command(*path: str) -> click.Command:
    found: click.Command = covey
    for name in path:
        assert isinstance(found, click.Group)
        below = found.get_command(click.Context(found), name)
        assert below is not None
        found = below
    return found


@pytest.mark.parametrize(
    ("typed", "read"),
    [
        ("--detach=true img", "--detach img"),
        ("--detach=false img", "img"),
        ("-d=false -q=1 img", "-q img"),
        ("--read-only=false --no-healthcheck=True img", "--no-read-only --no-healthcheck img"),
        ("--no-read-only=false img", "--read-only img"),
        ("--mode=global --env A=true --name=x img", "--mode=global --env A=true --name=x img"),
        ("-e --detach=true img", "-e --detach=true img"),  # a value, however odd
        ("-dqe --detach=true img", "-dqe --detach=true img"),
        ("img --detach=true --secret x", "img --detach=true --secret x"),  # the container's
        ("-- --detach=true", "-- --detach=true"),
        ("-p=8080:80 -e=A=1 -qe=B=2 -e =C img", "-p8080:80 -eA=1 -qeB=2 -e =C img"),
        ("-e=img img", "-eimg img"),
        ("-t --tty=false img", "-t --no-tty img"),
    ],
)
def test_boolean_flags_can_have_values_as_in_docker(typed: str, read: str) -> None:
    assert normalized(command("service", "create"), typed.split()) == read.split()


def test_boolean_flags_after_a_name_can_have_values() -> None:
    assert normalized(command("service", "update"), ["web", "--detach=false", "--force=true"]) == [
        "web",
        "--force",
    ]


@pytest.mark.parametrize(
    ("words", "says"),
    [
        ("service create --detach=maybe img", "'maybe' is neither true nor false; use --detach alone"),
        ("service create -it img sh", "-it: services have no stdin; use covey run -it"),
        ("secret create -d vault key -", "-d: secrets come from a file or standard input"),
        ("service create -v data:/data img", "-v: use --mount type=volume,source=data"),
        ("service create --restart=always img", "--restart: use --restart-condition any"),
        ("swarm", "There is no `covey swarm`: use covey init, join"),
        ("compose commit", "covey compose up --build"),
        ("exec --privileged web sh", "--privileged: commands have the capabilities of their container"),
        (
            "route add a b",
            "There is no `covey route add`: use covey service update --route-add",
        ),
        ("login -p secret docker.io", "use --password-stdin"),
        ("image history web:1", "skopeo inspect --config"),
        ("service ls --format {{.Name", "character 1: these braces are not closed; write }} at the end"),
        ("node inspect --format {{ID}} w1", "ID is not a function; write .ID for a field"),
    ],
)
def test_missing_docker_commands_and_flags_have_an_alternative(
    words: str, says: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_command(words.split()) == USAGE
    assert says in " ".join(capsys.readouterr().err.split())


def test_flags_that_change_nothing_are_ignored(capsys: pytest.CaptureFixture[str]) -> None:
    create = command("service", "create")
    typed = "--isolation=default --interactive=false -e A --name x img --tty"
    assert normalized(create, typed.split(), "service") == "-e A --name x img --tty".split()
    assert normalized(command("service", "logs"), ["--details", "web"], "service") == ["web"]
    assert not capsys.readouterr().err
    assert normalized(create, ["--rm", "img"], "service") == ["img"]
    assert "to run it once, use `covey run --rm`" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("swarm init --force-new-cluster", "init --force-new-cluster"),
        ("swarm join-token -q worker", "join-token -q worker"),
        ("swarm update --cert-expiry 1h", "cluster update --cert-expiry 1h"),
        ("help", "--help"),
        ("help service create", "service create --help"),
        ("help swarm leave", "leave --help"),
        ("service create swarm init", "service create swarm init"),
    ],
)
def test_commands_have_dockers_names_too(typed: str, meant: str) -> None:
    assert with_own_names(typed.split()) == meant.split()


@pytest.mark.parametrize("name", COMMANDS_HERE)
def test_dockers_names_lead_to_commands_that_exist(name: str) -> None:
    assert command(*COMMANDS_HERE[name].split())


@pytest.mark.parametrize("name", INSTEAD)
def test_every_command_that_only_docker_has_gives_advice(
    name: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_command([*name.split(), "--force"]) == USAGE
    assert f"There is no `covey {name}`: {INSTEAD[name]}." in capsys.readouterr().err


@pytest.mark.parametrize("typed", ["-v", "--version", "help", "help service create", "swarm join --help"])
def test_help_and_version_are_where_docker_has_them(typed: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_command(typed.split()) == OK
    assert "covey" in capsys.readouterr().out


@pytest.mark.parametrize("path", ["service inspect", "node inspect", "network inspect", "info", "version"])
def test_the_format_has_a_short_option_where_docker_has_it(path: str) -> None:
    options = {name for option in command(*path.split()).params for name in option.opts}
    assert {"-f", "--format"} <= options


@pytest.mark.parametrize(
    "typed", ["service list", "service remove", "node list", "node remove", "network list", "network remove"]
)
def test_dockers_aliases_are_accepted(typed: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_command([*typed.split(), "--help"]) == OK
    assert "Example" in capsys.readouterr().out


def test_an_option_after_the_image_gives_a_warning() -> None:
    create = command("service", "create")
    assert misplaced_option(create, ("--replicas=2",)) == "--replicas"
    assert misplaced_option(create, ("--publish", "80:80")) == "--publish"
    assert misplaced_option(create, ("--config-file", "x")) is None
    assert misplaced_option(create, ("-e", "x")) is None
    assert misplaced_option(create, ("sh", "--replicas")) is None
    assert misplaced_option(create, ()) is None


def test_filter_values_with_a_fixed_choice_ignore_case(capsys: pytest.CaptureFixture[str]) -> None:
    ls = command("service", "ls")
    context = ls.make_context("ls", ["--filter", "mode=Replicated", "--filter", "name=Web"])
    assert context.params["filters"] == (("mode", "replicated"), ("name", "Web"))
    assert "replicated-job" in enum_texts(ServiceModeKind)
    assert matches_filters(context.params["filters"], {"mode": "replicated".__eq__, "name": "Web".startswith})


@pytest.mark.parametrize(
    ("path", "key"), [("service ls", "label"), ("network prune", "label"), ("node ls", "node.label")]
)
def test_all_labels_must_match_as_in_docker(path: str, key: str) -> None:
    words = [f"--filter={key}=app=shop", f"--filter={key}=stage=staging"]
    filters = command(*path.split()).make_context(path, words).params["filters"]
    assert matches_filters(filters, {key: has_label({"app": "shop", "stage": "staging"})})
    assert not matches_filters(filters, {key: has_label({"app": "shop", "stage": "production"})})


def test_the_values_of_other_filters_are_alternatives() -> None:
    assert matches_filters((("name", "db"), ("name", "web")), {"name": "web".startswith})


class Full:
    """An output file on a full disk."""

    encoding = "utf-8"
    errors = "strict"

    def write(self, text: str) -> int:
        raise OSError(errno.ENOSPC, "No space left on device")

    def flush(self) -> None:
        pass

    def isatty(self) -> bool:
        return False


def test_a_full_disk_gives_a_clear_error(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys, "stdout", Full())
    assert run_command(["service", "--help"]) == REFUSED
    assert capsys.readouterr().err == "Error: cannot write the output: No space left on device\n"
