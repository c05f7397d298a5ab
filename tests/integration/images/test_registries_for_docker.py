"""What the gateway asks registries for Docker's clients: the digest of an image, and whether a login is right."""

import asyncio
import base64
import json
from pathlib import Path
from threading import Barrier, Lock

import pytest

from covey.errors import PermissionDenied, Unauthenticated, Unavailable
from covey.model.images.registries import DEFAULTS
from devcluster.images.oci_layout import Image, text
from gateway.docker_api.registries import GATEWAY_REGISTRY_REQUESTS, Registries
from tests.support.images.registry import registry
from tests.support.images.scripted_registry import INDEX, Answer, scripted_registry
from tests.support.processes.ports import free_port

pytestmark = pytest.mark.root


def login(address: str, password: str) -> bytes:
    return json.dumps({"username": "covey", "password": password, "serveraddress": address}).encode()


def test_logins_and_images(tmp_path: Path) -> None:
    registries = Registries(DEFAULTS)
    with registry(tmp_path, password=True) as local:
        digest = local.push(Image(layers=((text("x", "new"),),)), "team/web:1")
        accepted = asyncio.run(registries.log_in(login(local.address, "secret")))
        assert accepted == {"Status": "Login Succeeded", "IdentityToken": ""}
        with pytest.raises(Unauthenticated, match="incorrect username or password"):
            asyncio.run(registries.log_in(login(local.address, "wrong")))
        right, wrong = (
            base64.urlsafe_b64encode(login(local.address, password)).decode()
            for password in ("secret", "wrong")
        )
        found = asyncio.run(registries.inspect(f"{local.address}/team/web:1", right))
        assert json.loads(json.dumps(found))["Descriptor"]["digest"] == digest
        with pytest.raises(PermissionDenied):
            asyncio.run(registries.inspect(f"{local.address}/team/web:1", wrong))


def test_a_registry_that_does_not_answer_is_no_wrong_password() -> None:
    with pytest.raises(Unavailable, match="does not answer"):
        asyncio.run(Registries(DEFAULTS).log_in(login(f"127.0.0.1:{free_port()}", "secret")))


def test_few_requests_run_at_the_same_time() -> None:
    """All that may run do; the others wait for them."""
    most, active, seen = GATEWAY_REGISTRY_REQUESTS, 0, 0
    together, lock = Barrier(most, timeout=30), Lock()

    async def ask(address: str) -> None:
        registries = Registries(DEFAULTS)
        async with asyncio.TaskGroup() as group:
            for _ in range(2 * most):
                group.create_task(registries.inspect(f"{address}/team/web:1", ""))

    with scripted_registry(Answer(200, INDEX)) as scripted:
        answer = scripted.answer

        def counted(path: str, authorization: str) -> Answer:
            nonlocal active, seen
            if path == "/v2/":
                return answer(path, authorization)
            with lock:
                active += 1
                seen = max(seen, active)
            together.wait()
            with lock:
                active -= 1
            return answer(path, authorization)

        scripted.answer = counted  # type: ignore[method-assign]
        asyncio.run(ask(scripted.address))
    assert seen == most
