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
    **{f"{group} build": "build" for group in ("image", "builder", "buildx")},
    "load": "image load",
    "save": "image save",
    "tag": "image tag",
    "push": "image push",
    "system events": "events",
}
"""Commands of the same meaning."""

_SAME = (
    "attach commit cp create diff exec export inspect kill logs pause port ps rename restart rm run start stats stop "
    "top unpause update wait"
)
OF_CONTAINERS = {**{name: name for name in _SAME.split()}, "ls": "ps", "list": "ps", "remove": "rm"}
"""`docker container NAME`, and the short name of the same command."""

_HOSTS = "choose a cluster with -H or COVEY_HOST, such as ssh://HOST, tcp://HOST or the socket of a coveyd"
_HISTORY = "use docker history on a node that has the image, or skopeo inspect --config docker://IMAGE"
_IMPORT = "use docker import, or covey build with a Dockerfile of the lines FROM scratch and ADD ARCHIVE /"

INSTEAD = {
    "swarm": "use covey init, join, leave, join-token and cluster",
    **dict.fromkeys(("route add", "route create"), "use covey service update --route-add HOST=PORT SERVICE"),
    "route rm": "use covey service update --route-rm HOST SERVICE",
    "volume update": "a volume keeps its options; copy its files to a new one with covey volume backup and restore",
    "builder": "covey build uses buildah or Docker on this machine, and has no builder of its own",
    "builder prune": "the build cache belongs to the builder; use buildah rmi --prune, or docker builder prune",
    "buildx": "use covey build, which runs buildah or Docker on this machine",
    "checkpoint": "Covey does not support checkpoints; keep the data in a volume, which covey volume backup saves",
    "manifest": "use skopeo inspect --raw docker://IMAGE to see one, and buildah manifest to make one",
    "plugin": "Covey does not support Docker plugins; covey volume create --opt mounts NFS and other file systems",
    "trust": "sign images with skopeo or cosign, and demand signatures in /etc/containers/policy.json of the nodes",
    "search": "use the registry's web site, such as hub.docker.com, and skopeo list-tags docker://IMAGE for the tags",
    "history": _HISTORY,
    "image history": _HISTORY,
    "import": _IMPORT,
    "image import": _IMPORT,
    "commit": "use docker commit on a manager's Docker socket, or write the changes in a Dockerfile, and use covey build",
    "export": "use covey cp TASK:/ - for a tar archive of its files",
    "port": "use covey service ls, which shows published ports, or covey port-forward TASK PORT for any other",
    "wait": "covey run without -d waits, and exits with the task's code; covey logs -f NAME waits for one that runs",
    "context": _HOSTS,
    "create": "use covey run, which creates a container and starts it, or covey service create",
    "restart": "use covey service restart, or for a single container covey stop and covey start",
    "kill": "use covey service stop, or for a single container covey stop -t 0",
    "status": "use covey cluster status for the cluster's problems, or covey service ls for its services",
    "deploy": "use covey stack deploy -c FILE STACK",
    "why": "use covey service why SERVICE",
    "rollback": "use covey stack rollback STACK, or covey service rollback SERVICE",
    "scale": "use covey service scale SERVICE=REPLICAS",
    "stack status": "use covey stack services STACK for its services, or covey stack ps STACK for their tasks",
    "stack stop": "use covey service stop SERVICE with the services that covey stack services STACK lists",
    "secret rotate": "use covey secret update SECRET FILE",
    "node drain": "use covey node update --availability drain NODE",
}
"""Commands without a counterpart of the same meaning, and those that people guess."""


class DockerFlag(NamedTuple):
    """A flag that Covey does not have.

    With a value in `harmless`, which Covey does anyway, it is ignored. So is `KEY=VALUE` with a key in `unused`, with a
    note. One that `warns` is ignored with a warning.
    """

    advice: str
    harmless: tuple[str, ...] = ()
    unused: tuple[str, ...] = ()
    is_switch: bool = False
    warns: bool = False


_WINDOWS = "this is for Windows, and Covey runs Linux containers; leave it out"
_RAFT = DockerFlag("managers decide when to write snapshots; leave it out")

_PASSWORD = DockerFlag(
    "every user of this host can see a password on the command line; use --password-stdin, or leave it out"
)
_SECRET_DRIVER = DockerFlag("secrets come from a file or standard input; leave it out")

_INPUT = DockerFlag(
    "services have no stdin; use covey run -it for that, or --tty if the program needs a terminal",
    ("false",),
    is_switch=True,
)

_OF_RUN = {
    "--add-host": DockerFlag("use --host"),
    "--cpus": DockerFlag("use --limit-cpu"),
    "--gpus": DockerFlag("use --generic-resource gpu=1 to reserve one, or --device with a CDI name"),
    "--blkio-weight-device": DockerFlag("use --blkio-weight, which applies to all disks"),
    "--device-cgroup-rule": DockerFlag("name the devices themselves, with --device"),
    "--expose": DockerFlag("tasks on one network reach all ports of each other; leave it out"),
    "--interactive": _INPUT,
    "-i": _INPUT,
    "-it": _INPUT,
    "-ti": _INPUT,
    "--link": DockerFlag("services on one network reach each other by name; leave it out"),
    "--memory": DockerFlag("use --limit-memory"),
    "-m": DockerFlag("use --limit-memory"),
    "--net": DockerFlag("use --network"),
    "--restart": DockerFlag("use --restart-condition any, on-failure or none"),
    "--rm": DockerFlag(
        "a service is restarted whenever its command ends; to run it once, use `covey run --rm`",
        ("true", "false"),
        is_switch=True,
        warns=True,
    ),
    "--tmpfs": DockerFlag("use --mount type=tmpfs,target=/run"),
    "--volume": DockerFlag(
        "use --mount type=volume,source=data,target=/data, or type=bind for a directory of the nodes"
    ),
    "-v": DockerFlag(
        "use --mount type=volume,source=data,target=/data, or type=bind for a directory of the nodes"
    ),
    "--ip": DockerFlag("write it with its network: --network name=NET,ip=ADDRESS"),
    "--ip6": DockerFlag("write it with its network: --network name=NET,ip6=ADDRESS"),
}
"""Flags of `docker run` that people try with services."""

_ISOLATED = DockerFlag("only --network, --pid and --ipc can be shared with the node; leave it out")

FLAGS = {
    "run": {
        **{flag: _OF_RUN[flag] for flag in ("--expose", "--gpus")},
        "--link": DockerFlag(
            "run `covey network create NET`, and start both with --network NET; they then reach each other by name"
        ),
        **{flag: _OF_RUN[flag] for flag in ("--blkio-weight-device", "--device-cgroup-rule")},
        "--mac-address": DockerFlag("it is derived from the IP address; for a fixed one, use --ip"),
        **dict.fromkeys(("--uts", "--cgroupns", "--cgroup-parent"), _ISOLATED),
        "-c": DockerFlag("write --cpu-shares"),
        "--cpu-quota": DockerFlag("use --cpus"),
        **dict.fromkeys(
            ("-P", "--publish-all"),
            DockerFlag("name each port: -p 80 gets a free one", ("false",), is_switch=True),
        ),
        **dict.fromkeys(
            ("-a", "--attach"), DockerFlag("stdout and stderr are attached, and stdin with -i; leave it out")
        ),
        "--cidfile": DockerFlag("give it a --name, or use -d, which prints the id"),
        "--detach-keys": DockerFlag(
            "sessions cannot be detached and reattached; start it with -d, and use covey exec -it"
        ),
        "--memory-reservation": DockerFlag("use --reserve-memory, which the scheduler keeps free for it"),
        "--platform": DockerFlag("choose the nodes instead, as with --constraint node.platform.arch==arm64"),
        "--runtime": DockerFlag("each node has one OCI runtime; leave it out", ("runc", "crun")),
        "--sig-proxy": DockerFlag("signals are always passed on; use -d", ("true",), is_switch=True),
        "--volumes-from": DockerFlag("name the volumes themselves, with -v"),
    },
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
            "commands have the capabilities of their container; give the service more with --cap-add or --privileged",
            ("false",),
            is_switch=True,
        ),
        "--detach-keys": DockerFlag("sessions cannot be detached and reattached; start the command with -d"),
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
    "build": {
        **dict.fromkeys(
            ("--rm", "--force-rm", "--load", "--compress"),
            DockerFlag(
                "the image goes to the cluster, and its containers are removed; leave it out",
                ("true",),
                is_switch=True,
            ),
        ),
        "--progress": DockerFlag("the builder chooses; use -q for no progress", ("auto", "plain", "tty")),
        "--push": DockerFlag("build it, then use covey image push", ("false",), is_switch=True),
        **dict.fromkeys(
            ("-o", "--output", "--cache-from", "--cache-to", "--builder", "--squash", "--ulimit"),
            DockerFlag("build with buildah or docker itself, and give the archive to covey image load"),
        ),
    },
}
"""By group, or by command. Flags of `docker service update` end in `-add` and `-rm`."""
FLAGS["cluster"] = FLAGS["covey"]
