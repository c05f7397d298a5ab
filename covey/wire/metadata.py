"""What is sent along with messages: whether outdated data is accepted, how old it is, and who a call is forwarded
for.

`covey-caller-*` is accepted only from managers and on local sockets (see `authentication`). `covey-user` is never
trusted: it is only shown, in brackets, in the history of a service.
"""

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from covey import limits
from covey.errors import InvalidArgument

from .method import Caller

READ: Final = "covey-read"
STALE: Final = "stale"
AGE_MS: Final = "covey-age-ms"  # how long ago the manager that responds was last known to be up to date
INDEX: Final = "covey-index"
CALLER_ROLE: Final = "covey-caller-role"
CALLER_NODE: Final = "covey-caller-node"
CALLER_HOST: Final = "covey-caller-host"
CALLER_SERIAL: Final = "covey-caller-serial"  # of an operator's certificate
RELAY: Final = "covey-relay"
USER: Final = "covey-user"
ACCEPT_RISK: Final = "covey-accept-risk"
RISK_CODE: Final = "covey-risk-code"
PLAN_DIGEST: Final = "covey-plan"
LEVEL: Final = "covey-level"  # the feature level of the program that calls

MetadataPairs = tuple[tuple[str, str], ...]


class Metadata(Struct):
    """What is sent with each call (`sent`), and what came back with the last one that ended (`received`)."""

    sent: MetadataPairs = ()
    received: dict[str, str] = {}

    @property
    def age_ms(self) -> int | None:
        """Maximum age of the data: the time since the manager was last known to be up to date. None: the data is current.

        -1: the manager has not been up to date since it started.
        """
        found = self.received.get(AGE_MS)
        return None if found is None else int(found)


def stale_reads() -> Metadata:
    """Request stale reads: the manager responds at once with the data it has, however old that is."""
    return Metadata(((READ, STALE),))


def relayed_to_leader() -> Metadata:
    """Ask a manager to pass an agent's stream on to the leader."""
    return Metadata(((RELAY, "1"),))


def user_metadata(user: str) -> MetadataPairs:
    """Send the name of the user, if there is one."""
    name = _plain(user)
    return ((USER, name),) if name else ()


def risk_metadata(accepts_risk: bool) -> MetadataPairs:
    """Say that a change is to be made even if the cluster refuses risky ones."""
    return ((ACCEPT_RISK, "1"),) if accepts_risk else ()


def code_metadata(code: str) -> MetadataPairs:
    """Say that a change is to be made if its risks have this code."""
    return ((RISK_CODE, code),) if code else ()


def plan_metadata(digest: str) -> MetadataPairs:
    """Say that a change is to be made only if its plan has this digest."""
    return ((PLAN_DIGEST, digest),) if digest else ()


def read_digest(metadata: Mapping[str, str]) -> str:
    """Read the digest of the plan that the caller has confirmed."""
    return _plain(metadata.get(PLAN_DIGEST, ""))


def read_user(metadata: Mapping[str, str]) -> str:
    """Read the name of the user, without characters that a terminal cannot show."""
    return _plain(metadata.get(USER, ""))


def read_code(metadata: Mapping[str, str]) -> str:
    """Read the code of the risks that the caller accepts."""
    return _plain(metadata.get(RISK_CODE, ""))


def read_level(metadata: Mapping[str, str]) -> int:
    """Read the caller's feature level; 0 if it tells none."""
    text = metadata.get(LEVEL, "0")
    if not (text.isdecimal() and len(text) < 10):
        raise InvalidArgument(f"the metadata {LEVEL} is {text[:20]!r}; send a feature level, or leave it out")
    return int(text)


def _plain(user: str) -> str:
    """Keep only characters that gRPC can send and every terminal can show."""
    return "".join(char for char in user if "!" <= char <= "~")[: limits.user_chars_max]


def operator_metadata(serial: str, address: str) -> MetadataPairs:
    """Call for a person with a client certificate, on the local socket of a manager."""
    return ((CALLER_SERIAL, serial), (CALLER_HOST, address))


def on_behalf_of(caller: Caller) -> MetadataPairs:
    """Name the original caller of a forwarded request."""
    stale = ((READ, STALE),) if caller.stale else ()
    return (
        (CALLER_ROLE, caller.role.value),
        (CALLER_NODE, caller.node_id),
        (CALLER_HOST, caller.host),
        *(((CALLER_SERIAL, caller.serial),) if caller.serial else ()),
        *user_metadata(caller.user),
        *risk_metadata(caller.accepts_risk),
        *code_metadata(caller.risk_code),
        *plan_metadata(caller.plan_digest),
        *stale,
    )
