"""Which errors Covey raises when skopeo meets a registry that refuses, fails or limits requests."""

import asyncio

import pytest

from covey.errors import CoveyError, NotFound, PermissionDenied, Unavailable
from covey.io.registry import resolve
from covey.model.reference import parse
from covey.model.specs import OAUTH_USER, RegistryAuth
from tests.support.scripted_registry import INDEX, Answer, scripted_registry

pytestmark = pytest.mark.root


def errors(message: str) -> bytes:
    return b'{"errors":[{"code":"NOT_FOUND","message":"%s"}]}' % message.encode()


@pytest.mark.parametrize(
    ("manifest", "kind", "says"),
    [
        (Answer(404, b"<html>certificate denied"), NotFound, "no such image"),
        (Answer(404, errors("artifact team/web:1 not found")), NotFound, "no such image"),
        (Answer(403, b"<html>"), PermissionDenied, "access denied"),
        (Answer(503, b"<html>"), Unavailable, "error of its own"),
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
