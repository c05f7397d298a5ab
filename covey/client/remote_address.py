"""Addresses of other machines: `tcp://HOST[:PORT]` and `ssh://[USER@]HOST[:PORT]`, as in DOCKER_HOST. Pure."""

import re
from dataclasses import dataclass
from typing import Self

from covey import limits
from covey.errors import InvalidArgument
from covey.model.address import join_host_port

# No part may begin with a dash: the ssh command would take it for an option.
_FORM = re.compile(
    r"(?P<scheme>tcp|ssh)://"
    r"(?:(?P<user>[A-Za-z0-9._][A-Za-z0-9._-]*)@)?"
    r"(?:\[(?P<ipv6>[0-9A-Fa-f:.]+)\]|(?P<name>[A-Za-z0-9_.][A-Za-z0-9_.-]*))"
    r"(?::(?P<port>[0-9]{1,5}))?/?"
)


@dataclass(frozen=True, slots=True)
class RemoteAddress:
    """A host that is reached by TCP, on the control port of its manager, or by ssh.

    For ssh, no user and port 0 mean what its configuration says.
    """

    scheme: str
    name: str
    port: int = 0
    user: str = ""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read an address. Raises `InvalidArgument` if it has another form."""
        found = _FORM.fullmatch(text)
        port = int(found["port"] or 0) if found else 0
        if found is None or port > 65_535 or (found["port"] and not port):
            raise InvalidArgument(f"{text!r} is not tcp://HOST[:PORT] or ssh://[USER@]HOST[:PORT]")
        if found["scheme"] == "tcp":
            if found["user"]:
                raise InvalidArgument(
                    f"{text!r}: tcp:// has no user; the client certificate says who you are"
                )
            port = port or limits.control_port
        return cls(found["scheme"], found["ipv6"] or found["name"], port, found["user"] or "")

    @property
    def is_tcp(self) -> bool:
        """Whether the manager is called directly, and not through ssh."""
        return self.scheme == "tcp"

    @property
    def by_ssh(self) -> "RemoteAddress":
        """The address that reaches all processes of the same host."""
        return RemoteAddress("ssh", self.name) if self.is_tcp else self

    def __str__(self) -> str:
        """Return the address as users write it."""
        user = f"{self.user}@" if self.user else ""
        host = f"[{self.name}]" if ":" in self.name else self.name
        return f"{self.scheme}://{user}{join_host_port(self.name, self.port) if self.port else host}"
