"""Tab asks the cluster for names, and stays silent and ends if it gets no answer."""

import os
import socket
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.commands.cli_command import TIMEOUT_S, covey, start
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix
from tests.support.waiting import wait_until


@pytest.fixture(scope="module")
def fake_cluster() -> Iterator[FakeCluster]:
    with TemporaryDirectory(prefix=f"{prefix()}-tab-") as folder, FakeCluster(Path(folder)) as made:
        file = made.root / "stack.yml"
        file.write_text("services: {web: {image: 'nginx:1'}, db: {image: 'redis:7'}}")
        covey(made, "stack", "deploy", "-d", "-c", str(file), "shop")
        covey(made, "secret", "create", "key", str(file))
        yield made


def tab(line: str, **environment: str) -> str:
    """What is offered at the end of a line."""
    request = {"COMP_WORDS": f"covey {line}", "COMP_CWORD": str(len(line.split(" ")))}
    with start(None, _COVEY_COMPLETE="bash_complete", **request, **environment) as process:
        try:
            out, errors = process.communicate(timeout=TIMEOUT_S)
        finally:
            process.kill()
    assert (process.returncode, errors) == (0, "")
    return " ".join(out.replace("plain,", "").split())


@pytest.mark.parametrize(
    ("line", "offered"),
    [
        ("service rm shop_db ", "shop_web"),
        ("service scale shop_w", "shop_web=0 shop_web=1"),
        ("volume ls --node m", "m1"),
        ("stack rm ", "shop"),
        ("service create --network s", "shop_default"),
        ("service update --secret-rm ", "key"),
    ],
)
def test_names_come_from_the_cluster(fake_cluster: FakeCluster, line: str, offered: str) -> None:
    # On a busy machine, one attempt may run into the time limit.
    assert wait_until("names", lambda: tab(f"-H {fake_cluster.host} {line}"), TIMEOUT_S) == offered


def test_nothing_is_offered_without_a_manager_or_by_one_that_hangs() -> None:
    with TemporaryDirectory(prefix=f"{prefix()}-tab-") as folder, socket.socket(socket.AF_UNIX) as silent:
        line = f"-H unix://{folder}/covey.sock service ps "
        assert tab(line) == ""
        silent.bind(f"{folder}/manager.sock")
        silent.listen()
        assert tab(line) == ""


def test_ssh_cannot_ask_and_is_not_run_for_each_tab(tmp_path: Path) -> None:
    ssh, calls = tmp_path / "ssh", tmp_path / "calls"
    ssh.write_text(
        f'#!/bin/sh\necho $(cut -d" " -f6 /proc/$$/stat) "$SSH_ASKPASS_REQUIRE" "$@" >>{calls}\n'
        "echo Permission denied >&2; exit 255\n"
    )
    ssh.chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "XDG_CACHE_HOME": str(tmp_path)}
    line = "-H ssh://root@m1.invalid node rm "
    assert tab(line, **environment) == ""
    (cached,) = (tmp_path / "covey/completion").iterdir()
    cached.write_text("w1\nw2;reboot\n")
    assert tab(line, **environment) == "w1", "and no name that a shell would interpret"
    os.utime(cached, (0, 0))
    assert tab(line, **environment) == ""
    first, _after_expiry = calls.read_text().splitlines()
    session, askpass, *arguments = first.split()
    assert int(session) != os.getsid(0), "so it has no terminal"
    assert askpass == "never"
    assert "BatchMode=yes" in arguments, "or it would try empty passwords"
