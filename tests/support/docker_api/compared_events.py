"""Records the events of one daemon, and groups them so that races within a daemon do not show."""

import json
import socket
import threading
import time
from collections import defaultdict
from contextlib import suppress
from http.client import HTTPException
from pathlib import Path
from typing import Any

from tests.support.docker_api.unix_http import UnixConnection

_ORDERED = ("create", "start", "die", "destroy")  # dockerd sends the others from concurrent goroutines


class EventRecorder:
    """Follows `GET /events` until it is closed."""

    def __init__(self, path: Path) -> None:
        self._connection = UnixConnection(path)
        self._connection.request("GET", f"/events?since={time.time():.9f}")
        self._response = self._connection.getresponse()
        assert self._response.status == 200, self._response.read()
        self._connection.sock.settimeout(None)
        self._events, self._shown = list[Any](), 0
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self) -> None:
        with suppress(HTTPException):  # `close` cuts the stream
            for line in self._response:
                self._events.append(json.loads(line))

    def close(self) -> None:
        self._connection.sock.shutdown(socket.SHUT_RDWR)
        self._reader.join()
        self._connection.close()

    def forget_shown(self) -> None:
        del self._events[: self._shown]
        self._shown = 0

    def show(self, running: set[str]) -> dict[str, Any]:
        """By object, type and action: how many there were, and the attributes of the last one."""
        assert self._reader.is_alive(), "the stream of events has ended"
        events = self._events[:]
        self._shown = len(events)
        found: dict[str, Any] = defaultdict(list)
        commands = {None}  # the ids of the execs that are not health checks; Covey's have none
        for event in events:
            kind, (action, _, detail) = event["Type"], event["Action"].partition(": ")
            id, attributes = event["Actor"]["ID"], dict(event["Actor"]["Attributes"])
            if detail.startswith("sh "):
                commands.add(attributes["execID"])
            if attributes.pop("execID", None) not in commands or event["scope"] != "local":
                continue
            key = f"{id}.{kind}.{action}"
            if kind == "network":
                key = f"{attributes.get('container')}.network.{action}.{attributes['name']}"
            if action == "health_status":
                if id in running:  # a short run may or may not be checked
                    found[key] = detail
            elif action.startswith("exec_"):  # some are repeated until they succeed
                found[key] = attributes
            else:
                found[key] = {"count": found.get(key, {}).get("count", 0) + 1, **attributes}
            if kind == "container" and action in _ORDERED:
                found[f"{id}.order"].append(action)
        return found
