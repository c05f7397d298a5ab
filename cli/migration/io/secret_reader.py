"""Reads the secrets of a swarm, which its API never shows, from a temporary service that mounts them all.

The service's one task runs on the manager that the export talks to, which has the secrets anyway. The task only sleeps,
has no log, and is never restarted: if the export is killed, it ends by itself. Swarm gives no service the network
`none`, so the container is disconnected from the default bridge after its start.
"""

import io
import json
import struct
import tarfile
from collections.abc import Sequence
from contextlib import suppress
from secrets import token_hex
from urllib.parse import quote

from covey.errors import CoveyError, FailedPrecondition, NotFound
from covey.io.waiting import Poll

from ..exported import Json
from ..history import ENDED
from .docker_api import DockerApi

READER_LABEL = "covey.migrate.reads-secrets"
LIFETIME_S = 60

_START_TIMEOUT_S = 300.0  # it may have to pull its image
_POLL_S = 0.2
# The header of each frame in the output of an exec: 1 for stdout or 2 for stderr, and the frame's length.
_FRAME = struct.Struct(">BxxxI")


def is_reader(service: Json) -> bool:
    """Tell whether a service was created by an export, to read secrets."""
    return READER_LABEL in (service["Spec"].get("Labels") or {})


def remove_ended_readers(docker: DockerApi, services: Sequence[Json]) -> None:
    """Remove the services that killed exports have left. While one exists, Docker refuses to remove its secrets."""
    for service in filter(is_reader, services):
        tasks = _tasks(docker, service["ID"])
        if tasks and all(each["Status"]["State"] in ENDED for each in tasks):
            docker.ask(f"/services/{service['ID']}", "DELETE")


def read_secrets(docker: DockerApi, node_id: str, secrets: Sequence[Json], image: str) -> dict[str, bytes]:
    """Return the data of secrets by id. `image` needs `sleep` and `tar`."""
    spec = _reader_spec(node_id, secrets, image)
    try:
        service_id = docker.ask("/services/create", "POST", spec)["ID"]
        container = _wait_for_container(docker, service_id, image)
        for network in docker.ask(f"/containers/{container}/json")["NetworkSettings"]["Networks"]:
            docker.ask(f"/networks/{network}/disconnect", "POST", {"Container": container})
        archive = _output(docker, container, ["tar", "-cf", "-", "-C", "/run/secrets", "."], image)
    finally:
        try:
            with suppress(NotFound):  # it was not created
                docker.ask(f"/services/{spec['Name']}", "DELETE")
        except CoveyError as error:
            raise FailedPrecondition(
                f"{error}; run `docker service rm {spec['Name']}`, and export again"
            ) from error
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        found = {
            each.name.removeprefix("./"): file.read() for each in files if (file := files.extractfile(each))
        }
    if missing := [each["Spec"]["Name"] for each in secrets if not found.get(each["ID"])]:
        raise FailedPrecondition(f"the secrets {', '.join(missing)} could not be read; export again")
    return found


def _reader_spec(node_id: str, secrets: Sequence[Json], image: str) -> Json:
    mounted = [
        {
            "SecretID": each["ID"],
            "SecretName": each["Spec"]["Name"],
            "File": {"Name": each["ID"], "UID": "0", "GID": "0", "Mode": 0o400},
        }
        for each in secrets
    ]
    return {
        "Name": f"covey-migrate-{token_hex(4)}",
        "Labels": {READER_LABEL: ""},
        "TaskTemplate": {
            "ContainerSpec": {
                "Image": image,
                "Command": ["sleep", str(LIFETIME_S)],
                "User": "0:0",
                "ReadOnly": True,
                "CapabilityDrop": ["ALL"],
                "StopSignal": "SIGKILL",
                "Healthcheck": {"Test": ["NONE"]},
                "Secrets": mounted,
            },
            "LogDriver": {"Name": "none"},
            "RestartPolicy": {"Condition": "none"},
            "Placement": {"Constraints": [f"node.id=={node_id}"]},
        },
    }


def _tasks(docker: DockerApi, service_id: str) -> list[Json]:
    return list(docker.ask(f"/tasks?filters={quote(json.dumps({'service': [service_id]}))}"))


def _wait_for_container(docker: DockerApi, service_id: str, image: str) -> str:
    poll = Poll(_POLL_S, _START_TIMEOUT_S)
    while True:
        status: Json = next((each["Status"] for each in _tasks(docker, service_id)), {"State": "new"})
        if status["State"] == "running":
            return str(status["ContainerStatus"]["ContainerID"])
        if status["State"] in ENDED or not poll.again_blocking():
            raise _image_error(image, status.get("Err") or f"its task is {status['State']}")


def _output(docker: DockerApi, container: str, command: Sequence[str], image: str) -> bytes:
    wanted = {"Cmd": command, "AttachStdout": True, "AttachStderr": True}
    id = docker.ask(f"/containers/{container}/exec", "POST", wanted)["Id"]
    data = io.BytesIO(b"".join(docker.stream(f"/exec/{id}/start", "POST", {})))
    output = bytearray()
    while len(head := data.read(_FRAME.size)) == _FRAME.size:
        stream, length = _FRAME.unpack(head)
        piece = data.read(length)
        output += piece if stream == 1 else b""
    if (code := docker.ask(f"/exec/{id}/json")["ExitCode"]) != 0:
        raise _image_error(image, f"tar exited with code {code}")
    return bytes(output)


def _image_error(image: str, why: str) -> FailedPrecondition:
    return FailedPrecondition(
        f"the secrets cannot be read with the image {image}: {why}; use --secrets-image with "
        "an image that has sleep and tar, and that this manager has or can pull"
    )
