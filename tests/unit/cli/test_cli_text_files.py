"""Files that commands read: Windows' mark and line ends do no harm, and UTF-16 is never misread."""

from collections.abc import Callable
from pathlib import Path

import pytest

from cli.app import run_command
from cli.commands.cluster.ca import read_pem
from covey.builds.builder_process import Build
from covey.builds.contexts import ignore_rules
from covey.errors import InvalidArgument
from covey.parse.security import security_option

READERS: dict[str, tuple[str, Callable[[Path], object]]] = {
    "Dockerfile": ("FROM scratch\n", lambda file: Build(str(file.parent)).read_dockerfile()),
    ".dockerignore": ("key\n", lambda file: ignore_rules(str(file.parent))[0].ignores("key")),
    "root.pem": ("-----BEGIN CERTIFICATE-----\n", lambda file: read_pem("--ca-cert", file)),
    "seccomp.json": (
        '{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": []}\n',
        lambda file: security_option(f"seccomp={file}"),
    ),
}


@pytest.mark.parametrize("name", READERS)
def test_a_file_of_notepad_is_read_like_a_plain_one(tmp_path: Path, name: str) -> None:
    (text, read), file = READERS[name], tmp_path / name
    file.write_text(text)
    plain = read(file)
    file.write_text(text, encoding="utf-8-sig", newline="\r\n")
    assert plain
    assert read(file) == plain


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le"])
@pytest.mark.parametrize("name", READERS)
def test_utf_16_is_refused_with_the_remedy(tmp_path: Path, name: str, encoding: str) -> None:
    (text, read), file = READERS[name], tmp_path / name
    file.write_text(text, encoding=encoding)
    with pytest.raises(InvalidArgument, match=f"{name}, line 1 is not text .*; save the file as UTF-8"):
        read(file)


@pytest.mark.parametrize("name", ["Dockerfile", ".dockerignore", "root.pem"])
def test_a_comment_may_be_in_latin_1(tmp_path: Path, name: str) -> None:
    (text, read), file = READERS[name], tmp_path / name
    file.write_text(f"# caf\u00e9\n{text}", encoding="latin-1")
    assert read(file)


def test_a_password_for_backups_in_utf_16_is_refused(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "password"
    file.write_text("secret", encoding="utf-16-le")
    assert run_command(["--host", f"unix://{tmp_path}/none.sock", "backup", "password", str(file)]) == 1
    assert "save the file as UTF-8" in capsys.readouterr().err
