"""Authorization: whether a caller may do what it asks for. Checked before every handler, on every port and socket.

Viewers may do only what is listed: the methods that have the roles `READERS`, and here the calls to nodes and the paths
of Docker's API. So whatever is added is refused to them until somebody lists it. See `viewer_responses` for what is taken
out of the answers. The same holds for pipelines, whose calls `manager.api.pipelines` then keeps within their stack.

Allowing every `GET` would include `/swarm` with its join tokens. Viewers see variables, because arguments, labels and
logs tell as much. They do not see the options of mounts, because no secret can carry a share's password. Their
certificates have another organizational unit, so that code which overlooks a field cannot take one for an operator's.
"""

import re

from google.protobuf.message import Message

from covey.errors import PermissionDenied, Unauthenticated
from covey.v1 import cluster_images_pb2, control_pb2, node_calls_pb2, types_pb2

from .method import Caller, Method, Role

VIEWER_NODE_CALLS = (
    "list_containers",
    "watch_containers",
    "read_container_log",
    "read_usage",
    "read_usage_history",
    "read_route_traffic",
    "read_route_log",
    "list_volumes",
    "list_trash",
    "preview_trash",
    "list_images",
    "read_disk_usage",
    "end_of_input",
)
_VIEWER_DOCKER_PATHS = (
    "/(_ping|version|info|events|system/df)",
    "/(services|tasks|nodes|networks|configs|volumes)(/[^/]+)?",
    "/(services|tasks|containers)/[^/]+/logs",
    "/containers/(json|[^/]+/json|[^/]+/stats)",
    "/images/(json|.+/json|.+/history)",
    "/plugins(/.+/json)?",
)


def authorize(caller: Caller, action: Method[Message, Message], subject: Message | None) -> None:
    """Raise `PermissionDenied` (or `Unauthenticated`) unless `caller` may do `action` to `subject`.

    `subject` is the request, or None at the start of a stream of requests; a viewer's are then checked one by one. Only
    roles are checked here. If a node may do something only to itself, the handler compares it with `caller.node_id`.
    """
    if Role.ANYONE in action.roles:
        return
    if caller.role is Role.VIEWER:
        if refused := _beyond_viewers(subject) if Role.VIEWER in action.roles else action.name:
            raise _only_reads(caller, refused)
    elif caller.role is Role.PIPELINE:
        if refused := _beyond_pipelines(subject) if Role.PIPELINE in action.roles else action.name:
            raise _only_deploys(caller, refused)
    elif caller.role not in action.roles:
        allowed = ", ".join(sorted(role.value for role in action.roles)) or "nobody"
        sentence = f"{action.service}.{action.name} is for {allowed}; the caller is {caller}"
        raise Unauthenticated(sentence) if caller.role is Role.ANYONE else PermissionDenied(sentence)


def authorize_docker(caller: Caller, method: str, path: str) -> None:
    """Raise `PermissionDenied` unless `caller` may send this request of Docker's API. `path` is without the version."""
    if caller.role in (Role.LOCAL, Role.OPERATOR):
        return
    if caller.role is Role.PIPELINE and path != "/_ping":  # without that, clients would not show the refusal
        raise _only_deploys(caller, "Docker's API")
    reads = method == "GET" or (method, path) == ("HEAD", "/_ping")
    if not reads or not is_for_viewers(path):
        raise _only_reads(caller, f"{method} {path}")


def is_for_viewers(path: str) -> bool:
    """Return whether viewers may read this path of Docker's API. So may the gateway's read-only socket."""
    return any(re.fullmatch(each, path) for each in _VIEWER_DOCKER_PATHS)


def _beyond_viewers(request: Message | None) -> str:
    """Name what a request asks for that viewers may not have, although they may call its method. Empty: nothing."""
    match request:
        case node_calls_pb2.NodeCallRequest():
            kind = request.WhichOneof("kind") or "an unknown call to a node"
            return "" if kind in VIEWER_NODE_CALLS else kind.replace("_", " ")
        case control_pb2.ListFilesRequest() | control_pb2.GetFileRequest():
            return "" if request.kind == types_pb2.FILE_KIND_CONFIG else "access to secrets"
        case cluster_images_pb2.ReadImageBlobRequest():
            return "reading the layers of an image" if request.blob_digest else ""
        case control_pb2.AuditClusterRequest():
            plain = request == control_pb2.AuditClusterRequest(nodes=request.nodes)
            return "" if plain else "an audit that repairs or describes hosts"
        case _:
            return ""


def _beyond_pipelines(request: Message | None) -> str:
    """As `_beyond_viewers`. A pipeline reads layers, as the base of a build."""
    match request:
        case node_calls_pb2.NodeCallRequest() if request.HasField("read_usage"):
            usage = request.read_usage
            return (
                ""
                if usage.task_ids and not (usage.host or request.task_id)
                else "reading the usage of a node"
            )
        case node_calls_pb2.NodeCallRequest():
            kind = request.WhichOneof("kind") or "an unknown call to a node"
            return (
                "" if kind in ("find_blobs", "write_blob", "data", "end_of_input") else kind.replace("_", " ")
            )
        case cluster_images_pb2.ReadImageBlobRequest():
            return ""
        case _:
            return _beyond_viewers(request)


def _only_deploys(caller: Caller, what: str) -> PermissionDenied:
    return PermissionDenied(
        f"the certificate of a pipeline does not allow {what}; the caller is {caller}. It is for `covey build`, "
        "`image load`, `service update --image`, `promote` and `rollback`, and for reading its stack"
    )


def _only_reads(caller: Caller, what: str) -> PermissionDenied:
    return PermissionDenied(
        f"the role viewer does not allow {what}; the caller is {caller}. Use a client certificate with the role operator"
    )
