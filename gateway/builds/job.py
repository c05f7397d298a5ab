"""What the processes of a build are told, and what they answer.

Their only argument is the descriptor of a file in memory with the `BuildJob`, which has secrets. Standard input is the
context, standard error is for the client, and the last line of standard output is the `BuildOutcome`.

If the client has a session, standard input is a socket instead. The worker writes a `ClientQuestion` as a line, and the
gateway answers in pieces, each after its size. An empty one is the last.
"""

import struct
import sys
from pathlib import Path

import msgspec

from covey.client.host import RemoteCaller
from covey.model.nodes.node_config import NodeConfig
from covey.model.specs import RegistryAuth

UNNAMED_LABEL = "covey.build.unnamed"
"""Marks what was built without a name, and may be pruned. What was loaded without one stays."""

LOCAL, IMAGE = "local:", "docker-image://"
"""What the source of a named context begins with."""
EXPORT_LINE = "--> Loading the image into the cluster"
"""A line of a worker's output, for the progress of buildx."""
PIECE_HEADER = struct.Struct("!I")


class SessionInputs(msgspec.Struct, frozen=True):
    """What a client of BuildKit's protocol serves.

    The context is a folder, or the archive at the address `upload`. Unless the client `has_dockerfile`, that is in the
    archive. `contexts` are the others, by name; `built_ids` are those that it has just built. Without `keeps_image`,
    the result is only for the cache. A client that `has_policy` does not say whether that is its built-in one.
    """

    upload: str = ""
    has_dockerfile: bool = True
    keeps_image: bool = True
    contexts: dict[str, str] = {}
    built_ids: tuple[str, ...] = ()
    has_policy: bool = False


class AskFolder(msgspec.Struct, frozen=True, tag=True):
    """Asks for an archive of a folder: of `paths`, or else of all. `what` is for the client's progress."""

    what: str
    name: str
    paths: tuple[str, ...] = ()
    ignored: tuple[str, ...] = ()


class AskUpload(msgspec.Struct, frozen=True, tag=True):
    """Asks for the archive that the client was given."""

    what: str
    address: str


class AskSecret(msgspec.Struct, frozen=True, tag=True):
    """Asks for a secret, or null."""

    id: str


class AskLogin(msgspec.Struct, frozen=True, tag=True):
    """Asks for a `RegistryAuth`, or null."""

    registry: str


class AskAgent(msgspec.Struct, frozen=True, tag=True):
    """Asks whether the client offers an ssh agent."""

    id: str


ClientQuestion = AskFolder | AskUpload | AskSecret | AskLogin | AskAgent


class BuildOptions(msgspec.Struct, frozen=True):
    """What a client asks for. `flags` are those of a `Build`, and `logins` are by registry."""

    names: tuple[str, ...]
    dockerfile: str
    pull: bool
    flags: dict[str, bool | str | tuple[str, ...]]
    arguments: dict[str, str]
    logins: dict[str, RegistryAuth]
    session: SessionInputs | None = None

    def __repr__(self) -> str:
        """Leave out the secrets."""
        return f"BuildOptions({self.names!r})"


class BuildJob(msgspec.Struct, frozen=True):
    """One build. `client` names who asks for it to the agent, `user` and `caller` to the manager."""

    options: BuildOptions
    config: NodeConfig
    gateway_pid: int
    client: str
    user: str
    caller: RemoteCaller | None
    strict_confinement: bool


class BuildOutcome(msgspec.Struct, frozen=True):
    """The id of the image, without `sha256:`, or why there is none."""

    image_id: str = ""
    error: str = ""


def read_job() -> BuildJob:
    """Return the job of this process."""
    return msgspec.json.decode(Path("/proc/self/fd", sys.argv[1]).read_bytes(), type=BuildJob)


def report(outcome: BuildOutcome) -> int:
    """Tell the gateway how the build has ended, and return the exit code for that."""
    sys.stdout.buffer.write(b"\n" + msgspec.json.encode(outcome))
    sys.stdout.flush()
    return 1 if outcome.error else 0
