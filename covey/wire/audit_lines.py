"""The audit lines of coveyd's log: who asked for what, from where, and how it ended.

A call by a person or a client gets one unless it is known to change nothing, run nothing and read no key. So a new
method gets one until somebody lists it here. The host that was called writes it, not the leader.

A line shows only the fields that `_SHOWN` names, and of an error only its kind: messages quote values.
"""

import asyncio
import json
import logging
import re
from collections.abc import Callable, Iterator
from types import TracebackType
from typing import Any

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message

from covey.errors import InvalidArgument, Refused
from covey.model.diagnosis.host_files import redact
from covey.v1 import control_pb2, node_calls_pb2

from .authorization import VIEWER_NODE_CALLS
from .method import Caller, Method, Role, Unary
from .services import (
    BackupsService,
    ControlService,
    NodeAgentService,
    NodeDaemonService,
    RouteCertificatesService,
)

log = logging.getLogger(__name__)

NameOf = Callable[[str], str]
"""Returns the name of the object with an id; nothing if it is unknown."""

_PEOPLE = frozenset({Role.LOCAL, Role.OPERATOR, Role.PIPELINE})
_UNRECORDED = frozenset(
    method.path
    for method in (
        ControlService.check_image,
        ControlService.plan_node_update,
        ControlService.plan_service,
        ControlService.plan_volume_moves,
        NodeDaemonService.info,
        RouteCertificatesService.get_acme,
        # Signs of life of a command that has its line.
        BackupsService.list_switches,
        ControlService.list_rewinds,
        ControlService.renew_volume_move,
        ControlService.lease_one_off,
        # Between the processes of one node.
        NodeDaemonService.follow_membership,
        NodeDaemonService.follow_unlock_key,
    )
)
_UNRECORDED_NODE_CALLS = frozenset(
    (
        *VIEWER_NODE_CALLS,
        "read_path_status",
        "wait_container",
        "digest_volume",
        "find_host_paths",
        "find_blobs",
    )
)
_LAST_RESPONSES = (None, "archive_written", "volumes", "removed", "images", "missing_blobs", "processes")
"""They say that a call to a node has succeeded, so its caller may hang up before the end."""
_SHOWN = re.compile(
    r"(\w+_)?(service|task|node|network|file|switch)_id|names?|kind|role|availability|registry|image|references?|digest|host"
    r"|stack"
    r"|address|path|port|slot|revision|force|rotate|revoke|prune|repair|verified|revoke_clients|service|node|(dns_)?secret"
    r"|refuse_risky_changes|closed_ingress|autolock|(new_node_)?routes_denied|trusted_proxies|allow_from"
    r"|strict_confinement|dns_address|route_deny|route_rate_limit"
)
_OPENED = ("spec", "move", "certificate", "image", "endpoint", "routes", "maintenance")
_PLAIN = re.compile(r"[\w./:@+-]+", re.ASCII)
_TEXT_CHARS = 200
_LIST_ITEMS = 10


class AuditLine:
    """Writes the line of a call when the block ends. A stream may last, and gets a first one at once."""

    def __init__(self, method: Method[Any, Any], caller: Caller, name_of: NameOf) -> None:
        self._method = method
        self._caller = caller
        self._name_of = name_of
        self._text = ""
        self._result = ""  # if a response has told it

    def asked(self, request: Message) -> None:
        """Note the first request, before it is carried out: what it removes has no name afterwards."""
        caller, method = self._caller, self._method
        if caller.role not in _PEOPLE or caller.via or not _is_recorded(method, request):
            return
        who, action, parts = str(caller), method.name, [request]
        if isinstance(request, node_calls_pb2.NodeCallRequest) and (kind := request.WhichOneof("kind")):
            action, operation = kind.title().replace("_", ""), getattr(request, kind)
            parts += [operation] if isinstance(operation, Message) else []
            if method is NodeAgentService.call:
                who = request.caller or who  # the gateway names its client
        self._text = " ".join((f"{who}: {action}", *(word for part in parts for word in self._words(part))))
        if caller.accepts_risk:
            self._text += " accept_risk=true"
        elif caller.risk_code:
            self._text += f" accept_risk={caller.risk_code}"
        if not isinstance(method, Unary):
            log.info("%s: begun", self._text)

    def answered(self, response: Message) -> None:
        """Note a response."""
        if not self._text or not isinstance(response, node_calls_pb2.NodeCallResponse):
            return
        if response.exited.HasField("code"):
            self._result = f"exit code {response.exited.code}"
        elif response.WhichOneof("kind") in _LAST_RESPONSES:
            self._result = "ok"

    def __enter__(self) -> "AuditLine":
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _trace: TracebackType | None) -> None:
        if not self._text:
            return
        if isinstance(error, Refused):
            log.debug("%s was refused %s: %s", self._caller, self._method.name, redact(str(error)))
        if error is None:
            result = self._result or "ok"
        elif isinstance(error, asyncio.CancelledError | GeneratorExit):
            result = self._result or "the client has disconnected"
        else:
            result = _failure(error)
        log.info("%s: %s", self._text, result)

    def _words(self, message: Message) -> Iterator[str]:
        for field, value in _set_fields(message):
            if field.message_type is not None:
                if field.name == "maintenance":  # without it, the request ends one
                    yield "maintenance=on"
                if field.name in _OPENED and not field.is_repeated:
                    yield from self._words(value)
            elif _SHOWN.fullmatch(field.name):
                values = value[:_LIST_ITEMS] if field.is_repeated else [value]
                more = ["..."] if field.is_repeated and len(value) > _LIST_ITEMS else []
                yield f"{field.name}={','.join([*(self._text_of(field, each) for each in values), *more])}"

    def _text_of(self, field: FieldDescriptor, value: Any) -> str:
        if field.enum_type is not None and (member := field.enum_type.values_by_number.get(value)):
            return str(member.name).rpartition("_")[2].lower()
        if not isinstance(value, str):
            return str(value).lower()
        name = self._name_of(value) if field.name.endswith("_id") else ""
        return f"{_quoted(value)}({_quoted(name)})" if name else _quoted(value)


def _set_fields(message: Message) -> list[tuple[FieldDescriptor, Any]]:
    """List the fields with their values. Protobuf takes the first member of an enumeration for no value."""
    found = dict[Any, Any](message.ListFields())
    for field in message.DESCRIPTOR.fields:
        if field.enum_type is not None and not (field.is_repeated or field.has_presence):
            found.setdefault(field, 0)
    return sorted(found.items(), key=lambda each: each[0].number)


def _is_recorded(method: Method[Any, Any], request: Any) -> bool:
    if isinstance(request, node_calls_pb2.NodeCallRequest):
        return request.WhichOneof("kind") not in _UNRECORDED_NODE_CALLS
    if isinstance(request, control_pb2.AuditClusterRequest):
        return request != control_pb2.AuditClusterRequest(nodes=request.nodes)
    if method is NodeAgentService.audit:
        return bool(request.repair or request.file_bytes)
    is_plan = getattr(request, "plan", False) is True
    return Role.VIEWER not in method.roles and method.path not in _UNRECORDED and not is_plan


def _failure(error: BaseException) -> str:
    about = f" in {_quoted(error.field)}" if isinstance(error, InvalidArgument) and error.field else ""
    return f"{'refused' if isinstance(error, Refused) else 'failed'} ({type(error).__name__}{about})"


def _quoted(text: str) -> str:
    """Keep what callers wrote from passing for another part of the line."""
    text = redact(text[:_TEXT_CHARS])
    return text if _PLAIN.fullmatch(text) else json.dumps(text, ensure_ascii=False)
