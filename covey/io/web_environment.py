"""The environment of a Python process that calls other people's servers for the cluster."""

import os
import ssl

_PROXY_VARIABLES = ("http_proxy", "https_proxy", "no_proxy")


def web_environment() -> dict[str, str]:
    """Return the variables. The host's proxy and the CAs that it trusts count. Root's `.netrc` does not."""
    kept = (*_PROXY_VARIABLES, *map(str.upper, _PROXY_VARIABLES), "PYTHONPATH", "SSL_CERT_FILE")
    found = {name: os.environ[name] for name in kept if name in os.environ}
    if bundle := ssl.get_default_verify_paths().cafile:
        found["REQUESTS_CA_BUNDLE"] = bundle
    return {**found, "NETRC": "/nonexistent", "PYTHONUTF8": "1"}
