"""Draws calls on single containers. Most suit the state of their container; the others should be refused."""

from collections.abc import Callable, Mapping
from random import Random
from typing import Any

from tests.support.docker_api import container_calls as calls
from tests.support.docker_api.container_calls import FOLDER, NETWORKS, VOLUME, Call, policy

_CONTAINERS_MAX = 3
_MIB = 1 << 20
_NAMES = ("web", "db", "my.app_1", "Upper-Case", "long-" + "x" * 70, "/slash", "9_", "no space", "-dash")
_FOLDERS = ("/site", "/site", "/site/data", "/site/shared", "/site/host", "/site/missing")
_POLICIES = (
    policy("no"),
    policy("always"),
    policy("unless-stopped"),
    policy("on-failure"),
    policy("on-failure", 1),
)
_LIMITS = (
    {"Memory": 64 * _MIB, "MemorySwap": 64 * _MIB},
    {"Memory": 96 * _MIB, "MemorySwap": 96 * _MIB},
    {"NanoCpus": 500_000_000},
    {"PidsLimit": 100},
    {"Memory": 64 * _MIB, "MemorySwap": 160 * _MIB},
    {"CpuShares": 512, "CpusetCpus": "0"},
)
_BINDINGS = (
    [{"HostPort": "8081"}],
    [{"HostIp": "0.0.0.0", "HostPort": "8081"}],
    [{"HostPort": "8081"}, {"HostPort": "8082"}],
    [{"HostPort": ""}],
)
# A new container gets one choice, or none, from each row.
_CONFIG: tuple[tuple[Mapping[str, Any], ...], ...] = (
    ({"Image": calls.DATABASE},),
    tuple({"Cmd": ["runs", *codes]} for codes in ("0", "3", "34", "30")),
    ({"Volumes": {"/site/data": {}}},),
    tuple(
        {"Healthcheck": each}
        for each in (calls.health_check("true"), calls.health_check("false"), {"Test": ["NONE"]})
    ),
    ({"Env": ["WORD=given", "EMPTY="]}, {"Env": ["WORD"]}, {"Labels": {"role": "test"}}, {"Hostname": "own"}),
    ({"User": "nobody"}, {"WorkingDir": "/site"}, {"StopTimeout": 20}, {"Tty": True}, {"name": "ignored"}),
)
_HOST: tuple[tuple[Mapping[str, Any], ...], ...] = (
    _POLICIES,
    (*_LIMITS, {"Memory": 64 * _MIB}, {"CpuShares": 1024}),
    (
        {"Binds": [f"{VOLUME}:/site/shared"]},
        {"Binds": [f"{VOLUME}:/site/shared:ro", f"{FOLDER}:/site/host:rw"]},
        {"Binds": [f"{FOLDER}/new:/site/host"]},
        {"Mounts": [{"Type": "volume", "Source": VOLUME, "Target": "/site/shared"}]},
        {"Mounts": [{"Type": "volume", "Target": "/site/shared"}]},
        {"Mounts": [{"Type": "bind", "Source": FOLDER, "Target": "/site/host", "ReadOnly": True}]},
    ),
    tuple({"NetworkMode": each} for each in (*NETWORKS, *NETWORKS, "bridge", "none")),
    tuple({"PortBindings": {"80/tcp": each}} for each in _BINDINGS),
    (
        {"CapAdd": ["NET_ADMIN"]},
        {"Tmpfs": {"/tmp": "size=1m"}},
        {"ExtraHosts": ["other:192.0.2.1"]},
        {"AutoRemove": True},
        {
            "LogConfig": {
                "Type": "json-file",
                "Config": {"tag": "a {{.ID}}", "labels": "role,from", "env": "WORD"},
            }
        },
    ),
)
_SUITED = {
    "created": ["start"] * 12,
    "exited": ["start"] * 8 + ["rm"],
    "running": ["stop", "stop", "kill", "exec", "exec", "pause"],
    "paused": ["unpause"] * 4,
}


def draw(random: Random, existing: Mapping[str, Any], unused: str) -> Call:
    """The next call. `existing` has the inspections of the containers; a new one gets the letter `unused`."""
    if not existing or (len(existing) < _CONTAINERS_MAX and random.random() < 0.2):
        return _create(random, unused)
    container = random.choice(sorted(existing))
    state = existing[container]["State"]["Status"]
    choices = _choices(random, container, existing[container])
    if state in ("running", "paused"):
        del choices["wait"]  # it would never return
    return choices[random.choice([*choices, *_SUITED[state]])]()


def _create(random: Random, container: str) -> Call:
    config, host = (
        {key: value for row in rows if random.random() < 0.45 for key, value in random.choice(row).items()}
        for rows in (_CONFIG, _HOST)
    )
    if host.get("NetworkMode") == "none":
        host.pop("PortBindings", None)
    if "PortBindings" in host:
        config["ExposedPorts"] = {"80/tcp": {}}
    if host.get("NetworkMode") in NETWORKS and random.random() < 0.5:
        config["NetworkingConfig"] = {"EndpointsConfig": {host["NetworkMode"]: {"Aliases": ["first"]}}}
    call = calls.create(container, random.choice(_NAMES) if random.random() < 0.5 else "", host)
    call.body.update(config)
    return call


def _signals(inspected: Mapping[str, Any]) -> tuple[str, ...]:
    if inspected["State"]["Paused"]:
        return ("KILL",)  # the process would handle another one only during a later call
    # With these policies, the states after other signals are meant to differ.
    fewer = {"unless-stopped": ("KILL",), "always": ("KILL", "USR1")}
    return fewer.get(inspected["HostConfig"]["RestartPolicy"]["Name"], ("KILL", "TERM", "USR1"))


def _connect(container: str, inspected: Mapping[str, Any], network: str, *aliases: str) -> Call:
    """Connect, or disconnect where the networks are meant to differ after a connection."""
    present = inspected["NetworkSettings"]["Networks"]
    if "none" in present or (network in present and not inspected["State"]["Running"]):
        return _disconnect(container, inspected, network)
    return calls.connect(container, network, *aliases)


def _disconnect(container: str, inspected: Mapping[str, Any], network: str) -> Call:
    """A container with published ports keeps its last network: without one, only Covey's would hold the ports."""
    if inspected["HostConfig"]["PortBindings"] and set(inspected["NetworkSettings"]["Networks"]) == {network}:
        return calls.listing(network=network)
    return calls.disconnect(container, network)


def _choices(random: Random, container: str, inspected: Mapping[str, Any]) -> dict[str, Callable[[], Call]]:
    pick, word = random.choice, f"word{random.randrange(100)}"
    scripts = (
        f"echo {word} >> {pick(_FOLDERS)}/note",
        f"rm {pick(_FOLDERS)}/first",
        f"mkdir -p /site/deep/{word}; ln -s first /site/link",
        'echo "$(hostname) $(id -u) $PWD ${WORD-unset}"; exit 4',
    )
    updates = [each for each in (*_POLICIES, *_LIMITS) if not each.items() <= inspected["HostConfig"].items()]
    filters = (
        {},
        {"volume": VOLUME},
        {"status": inspected["State"]["Status"]},
        {"network": "front"},
        {"label": "role"},
    )
    return {
        "start": lambda: calls.post("start", container),
        "stop": lambda: calls.post("stop", container),
        "kill": lambda: calls.post("kill", container, signal=pick(_signals(inspected))),
        "restart": lambda: calls.post("restart", container),
        "wait": lambda: calls.post("wait", container),
        "pause": lambda: calls.post("pause", container),
        "unpause": lambda: calls.post("unpause", container),
        "rename": lambda: calls.post("rename", container, name=pick(_NAMES)),
        "update": lambda: calls.post("update", container, pick(updates)),
        "connect": lambda: _connect(container, inspected, pick(NETWORKS), *pick(((), (word,)))),
        "disconnect": lambda: _disconnect(container, inspected, pick((*NETWORKS, "bridge"))),
        "exec": lambda: calls.execute(container, pick(scripts)),
        "put": lambda: calls.put(
            container, pick(_FOLDERS), pick((False, True)), **{pick(("first", "copied")): word}
        ),
        "get": lambda: calls.read("archive", container, path=pick(_FOLDERS) + pick(("", "/first"))),
        "changes": lambda: calls.read("changes", container),
        "logs": lambda: calls.read("logs", container, stdout=1, tail=pick((0, 1, 3)), details=pick((0, 1))),
        "rm": lambda: calls.remove(
            container, v=pick((0, 1)) | inspected["HostConfig"]["AutoRemove"], force=pick((0, 1))
        ),
        "ps": lambda: calls.listing(**pick(filters)),
        "prune": calls.prune_volumes,
    }
