"""Docker's commands and flags that Covey has under another name, or does not have, with what to use instead.

A command is written with its group: `swarm init`. What is only planned says "not there yet".
"""

from typing import NamedTuple

COMMANDS_HERE = {
    "swarm init": "init",
    "swarm join": "join",
    "swarm join-token": "join-token",
    "swarm leave": "leave",
    "swarm ca": "cluster ca",
    "swarm unlock": "unlock",
    "swarm unlock-key": "unlock-key",
    "swarm update": "cluster update",
    "system info": "info",
    "images": "image ls",
    "pull": "image pull",
    "rmi": "image rm",
    "container exec": "exec",
    "container attach": "attach",
    "container top": "top",
}
"""Commands of the same meaning."""

_SERVICES = "containers belong to services, so use covey service"
_PUSHED = (
    "covey builds and pushes no images; push them to a registry with skopeo copy or the tool that built them"
)
_HOSTS = "covey talks to the coveyd of its own host; set COVEY_HOST to the socket of another one"

INSTEAD = {
    "swarm": "use covey init, join, leave, join-token and cluster",
    "compose": "use covey stack deploy --compose-file FILE NAME, which reads the same files",
    "network connect": "use covey service update --network-add NETWORK SERVICE",
    "network disconnect": "use covey service update --network-rm NETWORK SERVICE",
    "system events": "use covey events",
    "context": _HOSTS,
    "ps": "use covey service ps SERVICE or covey node ps NODE",
    "container": f"{_SERVICES} ps, logs and inspect",
    "run": "containers always belong to a service; use covey service create (--mode replicated-job if it ends)",
    "create": "containers always belong to a service; use covey service create",
    "logs": "use covey service logs SERVICE, or the id of a task",
    "inspect": "use covey service inspect, covey node inspect or covey network inspect",
    "start": f"{_SERVICES} start",
    "stop": f"{_SERVICES} stop",
    "restart": f"{_SERVICES} restart",
    "kill": f"{_SERVICES} stop",
    "rm": f"{_SERVICES} rm",
    "update": f"{_SERVICES} update",
    "push": _PUSHED,
    "build": _PUSHED,
    "tag": _PUSHED,
    "image push": _PUSHED,
    "image build": _PUSHED,
    "image tag": _PUSHED,
}
"""Commands without a counterpart of the same meaning."""


class DockerFlag(NamedTuple):
    """A flag that Covey does not have.

    With a value in `harmless`, which Covey does anyway, it is ignored. So is `KEY=VALUE` with a key in `unused`, with a
    note.
    """

    advice: str
    harmless: tuple[str, ...] = ()
    unused: tuple[str, ...] = ()
    is_switch: bool = False


_WINDOWS = "this is for Windows, and Covey runs Linux containers; leave it out"
_RAFT = DockerFlag("managers decide when to write snapshots; leave it out")

_PASSWORD = DockerFlag(
    "every user of this host sees it in a command line; use --password-stdin, or leave it out"
)
_SECRET_DRIVER = DockerFlag("secrets come from a file or standard input; leave it out")

_INPUT = DockerFlag(
    "services have no input; use --tty if the program needs a terminal", ("false",), is_switch=True
)

_OF_RUN = {
    "--add-host": DockerFlag("use --host"),
    "--cpus": DockerFlag("use --limit-cpu"),
    "--device": DockerFlag("devices are not there yet; leave it out"),
    "--expose": DockerFlag("tasks on one network reach all ports of each other; leave it out"),
    "--interactive": _INPUT,
    "-i": _INPUT,
    "-it": _INPUT,
    "-ti": _INPUT,
    "--link": DockerFlag("services on one network reach each other by name; leave it out"),
    "--memory": DockerFlag("use --limit-memory"),
    "-m": DockerFlag("use --limit-memory"),
    "--net": DockerFlag("use --network"),
    "--privileged": DockerFlag(
        "tasks cannot be privileged; use --cap-add for what they need", ("false",), is_switch=True
    ),
    "--restart": DockerFlag("use --restart-condition any, on-failure or none"),
    "--rm": DockerFlag(
        "containers of ended tasks are removed automatically; leave it out", ("true",), is_switch=True
    ),
    "--tmpfs": DockerFlag("use --mount type=tmpfs,target=/run"),
    "--volume": DockerFlag(
        "use --mount type=volume,source=data,target=/data, or type=bind for a directory of the nodes"
    ),
    "-v": DockerFlag(
        "use --mount type=volume,source=data,target=/data, or type=bind for a directory of the nodes"
    ),
}
"""Flags of `docker run` that people try with services."""

FLAGS = {
    "service": {
        **_OF_RUN,
        "--isolation": DockerFlag(_WINDOWS, ("default",)),
        "--credential-spec": DockerFlag(_WINDOWS),
        "--details": DockerFlag(
            "log lines have no further details; leave it out", ("true", "false"), is_switch=True
        ),
    },
    "covey": {
        "-p": _PASSWORD,
        "--password": _PASSWORD,
        "--max-snapshots": _RAFT,
        "--snapshot-interval": _RAFT,
        "--privileged": DockerFlag(
            "commands have the capabilities of their container; give the service more with --cap-add",
            ("false",),
            is_switch=True,
        ),
        "--detach-keys": DockerFlag("sessions cannot be left and resumed; start the command with -d"),
        "--external-ca": DockerFlag(
            "the managers sign all certificates themselves; for a root of your own, use "
            "covey cluster ca --rotate --ca-cert FILE --ca-key FILE"
        ),
    },
    "secret": {"--driver": _SECRET_DRIVER, "-d": _SECRET_DRIVER},
    "stack": {
        "--skip-interpolation": DockerFlag(
            "variables are always filled in; to keep one as text, write $$ in the file",
            ("false",),
            is_switch=True,
        ),
        "--orchestrator": DockerFlag("there is only one; leave it out", ("swarm", "all")),
    },
    "network": {"--ipam-opt": DockerFlag("the managers assign all addresses; leave it out")},
}
"""By group. Flags of `docker service update` end in `-add` and `-rm`."""
FLAGS["cluster"] = FLAGS["covey"]
