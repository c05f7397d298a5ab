"""Tests which login `--with-registry-auth` sends: from files, for namespaces, and from credential helpers."""

import base64
import json
from pathlib import Path

import pytest

from cli.find_registry_login import ask_helper, registry_login_option
from covey.errors import InvalidArgument
from covey.model.specs import OAUTH_USER, RegistryAuth
from covey.parse.registry_login import AskHelper, find_login, helper_answer


def auth(user: str, password: str = "x") -> dict[str, str]:
    return {"auth": base64.b64encode(f"{user}:{password}".encode()).decode()}


def no_helper(name: str, server: str) -> RegistryAuth | None:
    raise AssertionError(f"{name} is asked for {server}")


def user_for(image: str, *files: dict[str, object], ask: AskHelper = no_helper) -> str:
    """The user name of the login that an image gets."""
    contents = {f"file{n}": json.dumps(file).encode() for n, file in enumerate(files)}
    found = find_login(image, contents, ask)
    return found.username if found is not None else ""


def test_the_most_specific_login_is_used_whichever_file_has_it() -> None:
    docker: dict[str, object] = {"auths": {"quay.io": auth("me"), "quay.io/team/app": auth("app")}}
    podman: dict[str, object] = {"auths": {"quay.io/team": auth("team"), "quay.io/te": auth("other")}}
    assert user_for("quay.io/team/app:1", docker, podman) == "app"
    assert user_for("quay.io/team/db:1", docker, podman) == "team"
    assert user_for("quay.io/teams/db:1", docker, podman) == "me"
    assert user_for("registry.example.org/team/app", docker, podman) == ""


@pytest.mark.parametrize(
    ("image", "key"),
    [
        ("nginx", "https://index.docker.io/v1/"),
        ("nginx", "docker.io"),
        ("index.docker.io/team/app", "registry-1.docker.io"),
        ("team/app", "docker.io/team"),
        ("r.example:5000/app", "r.example:5000"),
        ("r.example:5000/app", "https://r.example:5000"),
        ("r.example:5000/app", "http://r.example:5000/v2/"),
    ],
)
def test_keys_as_docker_and_podman_write_them(image: str, key: str) -> None:
    assert user_for(image, {"auths": {key: auth("me")}}) == "me"


def test_an_identity_token_is_sent_as_such_and_never_as_an_empty_password() -> None:
    kept = {"auths": {"r.example": {**auth("0000", ""), "identitytoken": "eyJ"}}}
    found = find_login("r.example/app", {"f": json.dumps(kept).encode()}, no_helper)
    assert found == RegistryAuth(OAUTH_USER, "eyJ")
    assert user_for("r.example/app", {"auths": {"r.example": auth("0000", "")}}) == ""


def test_credential_helpers_of_one_registry_and_of_all() -> None:
    asked = []

    def ask(name: str, server: str) -> RegistryAuth | None:
        asked.append((name, server))
        return RegistryAuth(name, "x") if name != "none" else None

    file: dict[str, object] = {
        "auths": {"quay.io": {}, "r.example": auth("file"), "quay.io/team": auth("team")},
        "credHelpers": {"ecr.example": "ecr", "r.example": "none", "plain.example": ""},
        "credsStore": "pass",
    }
    assert user_for("ecr.example/a/b", file, ask=ask) == "ecr"
    assert user_for("quay.io/me/app", file, ask=ask) == "pass"
    assert user_for("nginx", file, ask=ask) == "pass"
    assert user_for("r.example/app", file, ask=ask) == "file"
    assert user_for("quay.io/team/app", file, ask=ask) == "team"
    assert user_for("plain.example/app", file, ask=ask) == ""
    hub = "https://index.docker.io/v1/"
    assert asked == [("ecr", "ecr.example"), ("pass", "quay.io"), ("pass", hub), ("none", "r.example")]


def test_a_login_file_may_begin_with_a_byte_order_mark() -> None:
    kept = json.dumps({"auths": {"r.example": auth("me")}}).encode("utf-8-sig")
    assert find_login("r.example/app", {"f": kept}, no_helper) == RegistryAuth("me", "x")


def test_a_file_or_helper_that_fails_hides_no_other_login() -> None:
    def broken(name: str, server: str) -> RegistryAuth | None:
        raise InvalidArgument(f"{name} is broken")

    mine = json.dumps({"auths": {"r.example": auth("me")}}).encode()
    store = b'{"credsStore": "pass", "auths": null}'
    found = find_login("r.example/app", {"a": b"{", "b": store, "c": mine}, broken)
    assert found == RegistryAuth("me", "x")
    with pytest.raises(InvalidArgument, match="pass is broken"):
        find_login("r.example/app", {"b": store}, broken)
    with pytest.raises(InvalidArgument, match="a is not a Docker configuration"):
        find_login("r.example/app", {"a": b"{"}, broken)


def test_answers_of_credential_helpers() -> None:
    good = b'{"ServerURL":"r.example","Username":"me","Secret":"x"}\n'
    assert helper_answer("h", 0, good) == RegistryAuth("me", "x")
    assert helper_answer("h", 0, b'{"Username":"","Secret":""}') is None
    assert helper_answer("h", 1, b"credentials not found in native keychain\n") is None
    with pytest.raises(InvalidArgument, match="helper h has failed: no gpg key"):
        helper_answer("h", 1, b"no gpg key\n")
    with pytest.raises(InvalidArgument, match="answer of the credential helper h"):
        helper_answer("h", 0, b"\xff")


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A home directory of one's own, with a folder for programs."""
    for name, folder in (("DOCKER_CONFIG", "docker"), ("XDG_RUNTIME_DIR", "run"), ("HOME", "home")):
        (tmp_path / folder).mkdir()
        monkeypatch.setenv(name, str(tmp_path / folder))
    (tmp_path / "bin").mkdir()
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:/usr/bin:/bin")
    monkeypatch.delenv("REGISTRY_AUTH_FILE", raising=False)
    return tmp_path


def test_a_credential_helper_is_run(home: Path) -> None:
    helper = home / "bin" / "docker-credential-mine"
    helper.write_text(
        '#!/bin/sh\nread -r server\nprintf \'{"Username":"%s","Secret":"%s"}\' "$1" "$server"\n'
    )
    helper.chmod(0o755)
    (home / "docker" / "config.json").write_text('{"credsStore": "mine"}')
    assert registry_login_option("quay.io/team/app") == {"registry_auth": RegistryAuth("get", "quay.io")}
    with pytest.raises(InvalidArgument, match="docker-credential-other is not installed"):
        ask_helper("other", "quay.io")


def test_without_a_login_a_warning_says_where_it_was_looked_for(
    home: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert registry_login_option("r.example/app:1") == {}
    shown = capsys.readouterr().err
    assert "Warning: --with-registry-auth sends no login for r.example: no login is stored in" in shown
    assert str(home / "docker" / "config.json") in shown
    assert "skopeo login r.example" in shown
    (home / "docker" / "config.json").write_text('{"credsStore": "gone"}')
    assert registry_login_option("r.example/app:1") == {}
    assert "docker-credential-gone is not installed" in capsys.readouterr().err


def test_logins_of_all_tools_are_found(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REGISTRY_AUTH_FILE", str(home / "set.json"))
    kept = home / "run" / "containers" / "auth.json"
    kept.parent.mkdir()
    kept.write_text(json.dumps({"auths": {"r.example": auth("me", "secret")}}))
    (home / "docker" / "config.json").write_text('{"auths": {}}')
    assert registry_login_option("r.example/img") == {"registry_auth": RegistryAuth("me", "secret")}
