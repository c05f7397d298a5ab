"""Log lines as Docker's API sends them. Pure."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from urllib.parse import quote_plus

from msgspec import Struct

from covey import docker_json
from covey.client.node_containers import NodeContainer
from covey.client.views import LogLine, LogOptions
from covey.errors import InvalidArgument
from covey.model.logs.log_drivers import with_node_default
from covey.model.logs.log_origin import LogOrigin, described
from covey.model.nodes.node_config import NodeConfig
from covey.model.specs import LogConfig

from .docker_request import is_set
from .events import time_ns


class LogFormat(Struct, frozen=True):
    """What each line has. Without a `service_id`, it is from the log of a container.

    With `frames`, a line also has a header that names its stream and length.
    """

    service_id: str
    frames: bool
    timestamps: bool = False
    details: bool = False
    attributes: str = ""  # the details of a container's lines


def log_options(query: Mapping[str, str]) -> LogOptions:
    """Return which lines a request asks for. Raises `InvalidArgument`."""
    stdout, stderr = (is_set(query, name) for name in ("stdout", "stderr"))
    if not stdout and not stderr:
        raise InvalidArgument("Bad parameters: you must choose at least one stream")
    tail = query.get("tail", "all")
    return LogOptions(
        follow=is_set(query, "follow"),
        tail=int(tail) if re.fullmatch(r"\d{1,18}", tail) else -1,
        since_ns=time_ns(query.get("since", "")),
        no_stdout=not stdout,
        no_stderr=not stderr,
    )


def log_format(query: Mapping[str, str], service_id: str, tty: bool) -> LogFormat:
    """Return how a request wants the lines. Those of a terminal are sent as they are."""
    return LogFormat(service_id, not tty, is_set(query, "timestamps"), is_set(query, "details"))


def log_attributes(container: NodeContainer, node: NodeConfig | None) -> str:
    """Return what the log options `tag`, `labels` and `env` add to the details of a container's lines."""
    spec = container.revision.spec.task.container
    origin = LogOrigin(
        log=with_node_default(spec.log, node.container_log if node else LogConfig()),
        container_id=docker_json.container_id(container),
        container_name=docker_json.container_name(container),
        image_id=container.image_id,
        image_name=spec.image,
        command=container.argv,
        host=node.node_name if node else "",
    )
    origin = described(origin, docker_json.container_labels(container), container.env)
    found = origin.attributes | ({"tag": origin.tag} if origin.log.options.get("tag") else {})
    return ",".join(f"{quote_plus(key)}={quote_plus(value)}" for key, value in sorted(found.items()))


def encode_line(line: LogLine, form: LogFormat) -> bytes:
    """Return a line in Docker's form. Its details say where it is from; the `docker` command turns them into names."""
    data = line.data if line.partial else line.data + b"\n"
    if form.details:
        places = {"node": line.node_id, "service": form.service_id, "task": line.task_id}
        details = ",".join(f"com.docker.swarm.{kind}.id={id}" for kind, id in places.items())
        data = f"{details if form.service_id else form.attributes} ".encode() + data
    if form.timestamps:
        seconds, rest = divmod(line.at_ns, 1_000_000_000)
        data = f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S}.{rest:09d}Z ".encode() + data
    if not form.frames:
        return data
    return bytes([2 if line.stderr else 1, 0, 0, 0]) + len(data).to_bytes(4) + data
