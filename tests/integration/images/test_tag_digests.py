"""HEAD requests for a tag's digest, to Debian's registry and to one that wants a token."""

import asyncio
from pathlib import Path

import pytest

from covey.model.images.reference import parse
from covey.model.images.registries import DEFAULTS, RegistrySettings
from covey.model.specs import OAUTH_USER, RegistryAuth
from devcluster.images.oci_layout import Image
from manager.api.registries.tag_digests import TagDigests
from tests.support.images.registry import registry
from tests.support.images.scripted_registry import Answer, ScriptedRegistry, scripted_registry

pytestmark = pytest.mark.root
LOGIN = RegistryAuth("covey", "secret")
DIGEST = "sha256:" + "a" * 64


async def _get(name: str, login: RegistryAuth | None, settings: RegistrySettings, times: int) -> list[str]:
    digests = TagDigests(settings)
    try:
        return [await digests.get(parse(name), login) for _ in range(times)]
    finally:
        await digests.close()


def digest(name: str, login: RegistryAuth | None = None, settings: RegistrySettings = DEFAULTS) -> str:
    return asyncio.run(_get(name, login, settings, 1))[0]


async def ask(server: ScriptedRegistry, times: int) -> list[str]:
    return await _get(f"{server.address}/web:1", None, DEFAULTS, times)


def test_a_registry_says_what_a_tag_stands_for(tmp_path: Path) -> None:
    with registry(tmp_path, password=True) as server:
        pushed = server.push(Image(layers=()), "web:1")
        web = f"{server.address}/web"
        assert digest(f"{web}:1", LOGIN) == pushed
        assert (
            digest(f"{web}:1")
            == digest(f"{web}:2", LOGIN)
            == digest(f"{web}:1", RegistryAuth("covey", "x"))
            == ""
        )
        assert digest(f"{web}:1", RegistryAuth(OAUTH_USER, "secret")) == "", "skopeo knows how to use this"
        mirrors = RegistrySettings(mirrors=((server.address, "mirror.example"),))
        assert digest(f"{web}:1", LOGIN, mirrors) == "", "the mirror comes first"


def test_a_token_is_fetched_once() -> None:
    answer = Answer(200, b"{}", {"Docker-Content-Digest": DIGEST})
    with scripted_registry(answer, identity_token="any") as server:
        assert asyncio.run(ask(server, 2)) == [DIGEST] * 2
        assert server.asked == ["/v2/web/manifests/1", "/token?service=test", *["/v2/web/manifests/1"] * 2]


@pytest.mark.parametrize("hangs_up", [False, True])
def test_a_connection_is_used_again_unless_the_registry_has_closed_it(hangs_up: bool) -> None:
    answer = Answer(200, headers={"Docker-Content-Digest": DIGEST})
    with scripted_registry(answer, keeps_connections=True) as server:
        server.hangs_up = hangs_up
        assert asyncio.run(ask(server, 3)) == [DIGEST] * 3
        assert server.connections == (3 if hangs_up else 1)


@pytest.mark.parametrize(
    "answer",
    [
        Answer(200),
        Answer(307, headers={"Location": "/elsewhere"}),
        Answer(401, headers={"WWW-Authenticate": "Digest x"}),
        Answer(401, headers={"WWW-Authenticate": 'Bearer realm="file:///etc/passwd"'}),
        Answer(429),
    ],
)
def test_any_other_answer_is_left_to_skopeo(answer: Answer) -> None:
    with scripted_registry(answer) as server:
        assert digest(f"{server.address}/web:1") == ""
        assert server.asked == ["/v2/web/manifests/1"]


def test_a_login_does_not_follow_a_redirect_of_the_token_server() -> None:
    with scripted_registry(Answer(200)) as other:
        moved = Answer(307, headers={"Location": f"http://{other.address}/token?"})
        with scripted_registry(moved) as tokens:
            challenge = {"WWW-Authenticate": f'Bearer realm="http://{tokens.address}/moved"'}
            with scripted_registry(Answer(401, headers=challenge)) as server:
                assert digest(f"{server.address}/web:1", LOGIN) == ""
        assert (tokens.asked, other.asked) == (["/moved"], [])


@pytest.mark.parametrize("scheme", ["http://", ""])
def test_the_proxy_of_the_environment_is_used(scheme: str, monkeypatch: pytest.MonkeyPatch) -> None:
    answer = Answer(200, headers={"Docker-Content-Digest": DIGEST})
    with scripted_registry(answer) as proxy, scripted_registry(answer) as server:
        monkeypatch.setenv("http_proxy", f"{scheme}me:pass@{proxy.address}")
        monkeypatch.setenv("no_proxy", "example.org")
        assert digest(f"{server.address}/web:1") == DIGEST
        assert (proxy.asked, server.asked) == ([f"http://{server.address}/v2/web/manifests/1"], [])
        assert proxy.headers["Proxy-Authorization"] == "Basic bWU6cGFzcw=="
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        assert digest(f"{server.address}/web:1") == DIGEST
        assert (len(proxy.asked), len(server.asked)) == (1, 1)


def test_neither_netrc_nor_cookies_are_sent(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "netrc").write_text("default login me password pass\n")
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    with scripted_registry(
        Answer(200, headers={"Docker-Content-Digest": DIGEST, "Set-Cookie": "a=b"})
    ) as server:
        name = server.address.replace(
            "127.0.0.1", "localhost"
        )  # aiohttp keeps no cookies of addresses anyway
        assert asyncio.run(_get(f"{name}/web:1", None, DEFAULTS, 2)) == [DIGEST] * 2
        assert not {"Authorization", "Cookie"} & server.headers.keys()
