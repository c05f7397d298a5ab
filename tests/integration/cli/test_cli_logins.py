"""Tests `covey login` and `covey logout` as processes, with a real control API."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.commands.cli_command import ROOT, covey, listed
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix


@pytest.fixture(scope="module")
def fake_cluster() -> Iterator[FakeCluster]:
    # Not pytest's folder: a unix socket's path has at most 107 bytes.
    with TemporaryDirectory(prefix=f"{prefix()}-cli-") as folder, FakeCluster(Path(folder)) as made:
        yield made


def log_in(fake_cluster: FakeCluster, password: bytes, *words: str) -> "subprocess.CompletedProcess[bytes]":
    command = [
        sys.executable,
        "-m",
        "cli",
        "-H",
        fake_cluster.host,
        "login",
        "--password-stdin",
        *words,
    ]
    return subprocess.run(command, input=password, capture_output=True, cwd=ROOT, timeout=60, check=False)


def test_the_cluster_logs_in_and_out(fake_cluster: FakeCluster) -> None:
    wrong = log_in(fake_cluster, b"hunter2\n", "-u", "ann", "r.example.com")
    assert (wrong.returncode, wrong.stdout) == (1, b"")
    assert b"registry r.example.com: unauthorized" in wrong.stderr
    assert b"hunter2" not in wrong.stderr
    wide = log_in(fake_cluster, "secret".encode("utf-16-le"), "-u", "ann", "r.example.com")
    assert b"save the file as UTF-8" in wide.stderr
    assert listed(fake_cluster, "login") == []
    done = log_in(fake_cluster, b"\xef\xbb\xbfsecret\r\n", "--username", "ann", "https://r.example.com/")
    assert done.stdout == b"The cluster is logged in to r.example.com as ann.\n", done.stderr
    (login,) = listed(fake_cluster, "login")
    assert (login["registry"], login["user"]) == ("r.example.com", "ann")
    assert "secret" not in covey(fake_cluster, "login", "--format", "{{json .}}")[0]
    assert (
        covey(fake_cluster, "logout", "r.example.com")[0] == "The cluster is logged out of r.example.com.\n"
    )
    assert "not logged in to r.example.com" in covey(fake_cluster, "logout", "r.example.com", code=1)[1]


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("-u", "ann"), b"name the REGISTRY"),
        (("r.example.com",), b"needs the user name"),
        (("-u", "ann", "r.example.com/team"), b"is not HOST or HOST:PORT"),
        (("-u", "ann", "r.example.com"), b"standard input is empty"),
    ],
)
def test_what_is_missing_is_named(fake_cluster: FakeCluster, words: tuple[str, ...], said: bytes) -> None:
    done = log_in(fake_cluster, b"", *words)
    assert done.returncode == 2
    assert said in done.stderr
