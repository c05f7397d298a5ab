"""What the rest of the agent needs of the proxy for routes."""

from collections.abc import Mapping
from typing import Protocol


class Proxy(Protocol):
    """Serves the cluster's routes on this node."""

    def set_certificates(self, by_host: Mapping[str, bytes], thumbprint: str) -> None:
        """Serve exactly these from now on: for each host one PEM text with its chain and its key.

        `thumbprint` is that of the cluster's ACME account, or empty. Until the first call, the proxy keeps what the
        previous agent gave it.
        """
        ...
