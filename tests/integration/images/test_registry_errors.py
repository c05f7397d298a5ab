"""Which errors Covey raises when skopeo meets a registry that refuses, fails or limits requests."""

import asyncio

import pytest

from covey.errors import CoveyError, NotFound, PermissionDenied, Unauthenticated, Unavailable
from covey.images.registry import check_login, resolve
from covey.model.images.reference import parse
from covey.model.images.registries import RegistrySettings
from covey.model.specs import OAUTH_USER, RegistryAuth
from tests.support.images.scripted_registry import INDEX, Answer, scripted_registry

pytestmark = pytest.mark.root


def errors(message: str) -> bytes:
    return b'{"errors":[{"code":"NOT_FOUND","message":"%s"}]}' % message.encode()


@pytest.mark.parametrize(
    ("manifest", "kind", "says"),
    [
        (Answer(404, b"<html>certificate denied"), NotFound, "no such image"),
        (Answer(404, errors("artifact team/web:1 not found")), NotFound, "no such image"),
        (Answer(403, b"<html>"), PermissionDenied, "access denied"),
        (Answer(503, b"<html>"), Unavailable, "internal error"),
        (Answer(429, headers={"Retry-After": "60"}), Unavailable, "rate limit"),
    ],
)
def test_errors_of_registries(manifest: Answer, kind: type[CoveyError], says: str) -> None:
    with scripted_registry(manifest) as registry, pytest.raises(kind, match=says) as caught:
        asyncio.run(resolve(parse(f"{registry.address}/team/web:1"), timeout_s=3))
    assert "team/web:1" in str(caught.value)


def test_an_identity_token_gets_an_access_token() -> None:
    with scripted_registry(Answer(200, INDEX), identity_token="id+token") as registry:
        image = parse(f"{registry.address}/team/web:1")
        right, wrong = (RegistryAuth(OAUTH_USER, token) for token in ("id+token", "other"))
        assert asyncio.run(resolve(image, auth=right)).digest.startswith("sha256:")
        with pytest.raises(PermissionDenied):
            asyncio.run(resolve(image, auth=wrong))


@pytest.mark.parametrize(
    ("ping", "token", "kind", "says"),
    [
        (503, 0, Unavailable, "internal error"),
        (404, 0, Unavailable, "not a registry"),
        (200, 503, Unavailable, "internal error"),
        (200, 404, Unavailable, "authentication server"),
        (200, 401, Unauthenticated, "incorrect username or password"),
        (200, 403, Unauthenticated, "incorrect username or password"),
    ],
)
def test_only_a_refusal_is_blamed_on_the_login(
    ping: int, token: int, kind: type[CoveyError], says: str
) -> None:
    with scripted_registry(Answer(404), identity_token="needed" if token else "") as registry:
        registry.ping, registry.access = Answer(ping), Answer(token)
        with pytest.raises(kind, match=says):
            asyncio.run(check_login(registry.address, RegistryAuth("me", "secret")))


@pytest.mark.parametrize(
    ("status", "insecure", "says"),
    [
        (403, False, "refuses"),
        (403, True, "refuses"),
        (407, False, "requires a login"),
        (502, False, "cannot reach"),
    ],
)
def test_a_proxy_in_the_way_is_named_without_its_password(
    monkeypatch: pytest.MonkeyPatch, status: int, insecure: bool, says: str
) -> None:
    name = "registry.invalid"
    settings = RegistrySettings(insecure=(name,) if insecure else ())
    with scripted_registry(Answer(404)) as proxy:
        proxy.ping = Answer(status)
        for variable in ("HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"):
            monkeypatch.delenv(variable.lower(), raising=False)
            monkeypatch.setenv(
                variable, "" if variable == "NO_PROXY" else f"http://me:hidden@{proxy.address}"
            )
        with pytest.raises(Unavailable, match=f"the proxy {proxy.address} {says}") as pull:
            asyncio.run(resolve(parse(f"{name}/web:1"), registries=settings))
        with pytest.raises(Unavailable, match=f"the proxy {proxy.address} {says}") as login:
            asyncio.run(check_login(name, RegistryAuth("me", "secret"), registries=settings))
    assert "hidden" not in f"{pull.value}{login.value}"
