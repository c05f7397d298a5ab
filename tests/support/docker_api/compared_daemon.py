"""One side of a comparison: sends calls to dockerd or Covey, and reads what its containers are like afterwards."""

import io
import json
import subprocess
import tarfile
from contextlib import suppress
from pathlib import Path
from typing import Any

from devcluster.paths import OUTSIDE, ClusterPaths, address_of
from tests.support.docker_api import container_calls as calls
from tests.support.docker_api.compared_events import EventRecorder
from tests.support.docker_api.compared_fields import Fields, fields_of
from tests.support.docker_api.container_calls import Call
from tests.support.docker_api.unix_http import ask, get
from tests.support.waiting import wait_until

_DONE_AT_ONCE = ("create", "stop", "pause", "unpause", "rename", "update", "rm")
"""When these return, the container has its new state."""


class ComparedDaemon:
    """The daemon of the host `m1`, during one sequence of calls."""

    def __init__(self, paths: ClusterPaths, socket: Path, folder: Path) -> None:
        self._paths, self._socket, self._folder = paths, socket, folder
        self.ids: dict[str, str] = {}
        self.events: EventRecorder
        self.message = ""
        """Why the last call was refused. A failure shows it, but it is not compared."""
        self._placeholders = {str(folder): calls.FOLDER}
        self._waiting, self._signalled = set[str](), set[str]()  # runs, by their `StartedAt`

    def prepare(self) -> None:
        """Make the folder, networks and volume that calls name."""
        self._folder.mkdir()
        for name in calls.NETWORKS:
            status, made = self._ask("POST", "/networks/create", {"Name": name, "Driver": "bridge"})
            assert status == 201, made
        for network in get(self._socket, "/networks"):
            if network["Name"] in calls.NETWORKS:
                self._placeholders[network["Id"]] = f"<{network['Name']}>"
        self._ask("POST", "/volumes/create", {"Name": calls.VOLUME, "Labels": {calls.VOLUME_LABEL: "yes"}})
        self.events = EventRecorder(self._socket)

    def clear(self) -> None:
        """Remove all containers, volumes and networks."""

        def is_empty() -> bool:
            left = [
                *(
                    f"/containers/{each['Id']}?force=1"
                    for each in get(self._socket, "/containers/json?all=1")
                ),
                *(f"/volumes/{each['Name']}" for each in get(self._socket, "/volumes")["Volumes"] or ()),
                *(
                    f"/networks/{each['Id']}"
                    for each in get(self._socket, "/networks")
                    if each["Name"] in calls.NETWORKS
                ),
            ]
            refusals[:] = [(url, self._ask("DELETE", url)) for url in left]
            return not left

        refusals = list[object]()
        wait_until("everything to be removed", is_empty, details=lambda: str(refusals))

    def send(self, call: Call) -> Fields:
        """Make a call, and return its answer."""
        self.message = ""
        if call.verb == "fetch":
            return fields_of({"answer": {"body": self._fetch(call.url)}}, {})
        before = self.inspect(call.container)
        status, body = self._ask(call.method, call.url, call.body)
        answer: dict[str, object] = {"status": status}
        if status >= 400:
            self.message = body.decode(errors="replace").strip()
        else:
            answer["body"] = self._read(call, body)
            if call.verb == "kill":
                self._signalled.add(before["State"]["StartedAt"])
        if call.verb in _DONE_AT_ONCE and not (before and before["HostConfig"]["AutoRemove"]):
            after = self.inspect(call.container)
            answer["then"] = after and f"{after['Name']} {after['State']['Status']}"
        return fields_of({"answer": answer}, self._placeholders)

    def inspect(self, container: str) -> Any:
        """None if there is no such container."""
        if container not in self.ids:
            return None
        status, body = self._ask("GET", f"/containers/<{container}>/json")
        assert status in (200, 404), body
        return json.loads(body) if status == 200 else None

    def inspect_all(self) -> dict[str, Any]:
        return {each: found for each in self.ids if (found := self.inspect(each))}

    def is_at_rest(self, container: str) -> bool:
        """Whether a container stays as it is until the next call."""
        if not (found := self.inspect(container)):
            return True
        state, run = found["State"], found["State"]["StartedAt"]
        if state["Status"] == "exited":
            return not found["HostConfig"]["AutoRemove"]
        if state["Status"] != "running":
            return state["Status"] in ("created", "paused")
        if health := state.get("Health"):
            fails = "false" in (found["Config"].get("Healthcheck") or {}).get("Test", ())
            if health["Status"] != ("unhealthy" if fails else "healthy"):
                return False
        if (
            run not in self._waiting
            and calls.WAITING.encode() in self._ask("GET", f"/containers/<{container}>/top")[1]
        ):
            self._waiting.add(run)
        return run in self._waiting - self._signalled

    def view(self, container: str) -> Fields:
        """All containers, volumes, networks and new events, with the log and the files of one container."""
        inspected = self.inspect_all()
        for letter, found in inspected.items():
            for mount in found["Mounts"]:
                if len(mount.get("Name", "")) == 64:
                    self._placeholders.setdefault(mount["Name"], f"<volume {letter}:{mount['Destination']}>")
        listed = get(self._socket, "/containers/json?all=1")
        seen = {
            "events": self.events.show({each["Id"] for each in listed if each["State"] == "running"}),
            "inspect": {f"<{letter}>": found for letter, found in inspected.items()},
            "list": {each["Id"]: each for each in listed},
            "order": [each["Id"] for each in listed],
            "volumes": {each["Name"]: each for each in get(self._socket, "/volumes")["Volumes"] or ()},
            "networks": {each: self._network(each) for each in calls.NETWORKS},
            "folder": {str(each): each.is_dir() or each.read_text() for each in self._folder.rglob("*")},
        }
        if container in inspected:
            status, body = self._ask("GET", f"/containers/<{container}>/logs?stdout=1&stderr=1")
            seen["log"] = _streams(body) if status == 200 else {"status": status}
            status, body = self._ask("GET", f"/containers/<{container}>/archive?path=/site")
            seen["files"] = _unpack(body) if status == 200 else {"status": status}
        return fields_of(seen, self._placeholders)

    def _network(self, name: str) -> dict[str, object]:
        found = get(self._socket, f"/networks/{name}")
        members = {id: each["Name"] for id, each in found["Containers"].items()}
        return {"Driver": found["Driver"], "Scope": found["Scope"], "Containers": members}

    def _ask(self, method: str, url: str, body: Any = None) -> tuple[int, bytes]:
        text = json.dumps([url, body]).replace(calls.FOLDER, str(self._folder))
        for letter, id in self.ids.items():
            text = text.replace(f"<{letter}>", id)
        url, body = json.loads(text)
        given, data = (None, _pack(body)) if method == "PUT" else (body, None)
        response, answer = ask(self._socket, url, method, given=given, data=data)
        return response.status, answer

    def _read(self, call: Call, body: bytes) -> object:
        """What a call that has succeeded says."""
        if call.verb in ("archive", "logs"):
            return _unpack(body) if call.verb == "archive" else _streams(body)
        found: Any = json.loads(body or "null")
        match call.verb:
            case "create":
                id = self.ids[call.container] = found["Id"]
                self._placeholders |= {id: f"<{call.container}>", id[:12]: f"<short {call.container}>"}
                return {"Id": f"{len(id)} characters"}  # its warnings are about the kernel
            case "exec":
                return self._execute(found["Id"])
            case "changes":
                return {each["Path"]: "CAD"[each["Kind"]] for each in found or ()}
            case "ps":
                return [each["Id"] for each in found]
            case "prune":
                return dict.fromkeys(found["VolumesDeleted"] or (), "deleted")
            case _:
                return found

    def _execute(self, id: str) -> dict[str, object]:
        status, output = self._ask("POST", f"/exec/{id}/start", {"Detach": False, "Tty": False})
        wait_until("the command to end", lambda: not get(self._socket, f"/exec/{id}/json")["Running"])
        ended = get(self._socket, f"/exec/{id}/json")
        return {
            "status": status,
            "exit": str(ended["ExitCode"]),
            "in": ended["ContainerID"],
            **_streams(output),
        }

    def _fetch(self, url: str) -> str:
        enter = ["nsenter", f"--net={self._paths.netns(OUTSIDE)}"]
        curl = ["curl", "-s", "--noproxy", "*", "--max-time", "5", f"http://{address_of('m1')}{url}"]
        with suppress(subprocess.CalledProcessError):
            return subprocess.run([*enter, *curl], capture_output=True, text=True, check=True).stdout
        return calls.NO_ANSWER


def _streams(data: bytes) -> dict[str, str]:
    """Take Docker's frames apart. The output of a terminal has none."""
    found = {"stdout": "", "stderr": ""}
    while data[:1] in (b"\1", b"\2"):
        end = 8 + int.from_bytes(data[4:8])
        found["stdout" if data[0] == 1 else "stderr"] += data[8:end].decode()
        data = data[end:]
    return found | {"terminal": data.decode()}


def _pack(files: dict[str, str]) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, text in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(text), 0o640
            archive.addfile(entry, io.BytesIO(text.encode()))
    return packed.getvalue()


def _unpack(data: bytes) -> dict[str, str]:
    found = {}
    with tarfile.open(fileobj=io.BytesIO(data)) as archive:
        for entry in archive:
            file = archive.extractfile(entry) if entry.isfile() else None
            content = file.read().decode() if file else entry.linkname or "folder"
            found[entry.name] = f"{entry.mode & 0o7777:o} {entry.uid}:{entry.gid} {content}"
    return found
