"""Which requirements of a host's policy count for an image."""

import json
from pathlib import Path

import pytest

from agent.images.signature_policy import policy_for, requirements_of
from agent.images.store import host_policy
from agent.images.store.host_policy import read_demand
from covey.errors import FailedPrecondition
from covey.model.images.reference import parse

ACCEPT = [{"type": "insecureAcceptAnything"}]
DIGEST = "@sha256:" + "0" * 64


@pytest.mark.parametrize(
    ("image", "scopes"),
    [
        ("nginx", ["docker.io/library"]),
        ("a.example.com/team/web:1", ["a.example.com/team"]),
        ("a.example.com/teams/web:1", ["a.example.com"]),
        ("a.example.com:5000/team/web:1", ["*.example.com"]),
        ("example.com/web:1", [""]),
        ("a.example.com/team/web:free", []),
        ("a.example.com/team/web:free" + DIGEST, ["a.example.com/team"]),
        ("a.example.com/open/web:1" + DIGEST, []),
        ("a.example.com/open/web:strict" + DIGEST, ["a.example.com/open/web:strict"]),
    ],
)
def test_the_most_specific_scope_counts_and_a_digest_evades_none(image: str, scopes: list[str]) -> None:
    strict = (
        "",
        "*.example.com",
        "docker.io/library",
        "a.example.com",
        "a.example.com/team",
        "a.example.com/open/web:strict",
    )
    docker = {each: [{"type": each}] for each in strict}
    docker |= {"a.example.com/team/web:free": ACCEPT, "a.example.com/open": ACCEPT}
    policy = json.dumps({"default": ACCEPT, "transports": {"docker": docker}}).encode()
    assert [each["type"] for each in requirements_of(policy, parse(image))] == scopes


@pytest.mark.parametrize(
    ("identity", "at_mirror"),
    [
        ({"type": "matchRepository"}, {"dockerRepository": "a.example/team/web"}),
        ({"type": "matchExact"}, {"dockerReference": "a.example/team/web:1"}),
        ({"type": "exactRepository", "dockerRepository": "b.example/x"}, {"dockerRepository": "b.example/x"}),
        (
            {"type": "remapIdentity", "prefix": "a.example/team", "signedPrefix": "b.example"},
            {"prefix": "m.example/team/web", "signedPrefix": "b.example/web"},
        ),
    ],
)
def test_a_mirror_changes_no_signed_identity(identity: object, at_mirror: dict[str, str]) -> None:
    policy = policy_for(
        [{"signedIdentity": identity}], parse("a.example/team/web:1"), parse("m.example/team/web:1")
    )
    assert at_mirror.items() <= json.loads(policy)["default"][0]["signedIdentity"].items()


def test_a_host_without_a_policy_takes_any_image(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(host_policy, "_USUAL_FILES", (str(tmp_path / "policy.json"),))
    assert json.loads(read_demand("", parse("web")).policy(None)) == {"default": ACCEPT}
    (tmp_path / "policy.json").write_text('{"default": [{"type": "reject"}]}')
    with pytest.raises(
        FailedPrecondition, match=r"image web:latest is refused .* rejects all images of this name"
    ):
        read_demand("", parse("web"))


@pytest.mark.parametrize(
    "text",
    [
        None,
        "",
        "{}",
        json.dumps({"default": ACCEPT, "transport": {}}),
        '{"default": [{"keyPath": "/no/such/key"}]}',
    ],
)
def test_a_policy_that_cannot_be_read_lets_nothing_start(tmp_path: Path, text: str | None) -> None:
    if text is not None:
        (tmp_path / "policy.json").write_text(text)
    with pytest.raises(FailedPrecondition, match=r"policy\.json cannot be read"):
        read_demand(str(tmp_path / "policy.json"), parse("web"))
