"""A proxy for routes that only remembers what it is given."""

from collections.abc import Mapping


class FakeProxy:
    """See `Proxy`. `certificates` is None until some are set."""

    def __init__(self) -> None:
        self.certificates: Mapping[str, bytes] | None = None
        self.thumbprint = ""

    def set_certificates(self, by_host: Mapping[str, bytes], thumbprint: str) -> None:
        self.certificates, self.thumbprint = dict(by_host), thumbprint
