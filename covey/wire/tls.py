"""TLS credentials and options of channels and ports.

Clients verify the cluster's root certificate and a fixed DNS name that only managers' certificates have. So no
worker can pose as a manager, whatever its address.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Protocol

from covey import limits

if TYPE_CHECKING:
    from covey.identity import NodeIdentity

METADATA_BYTES_MAX = 32 * 1024  # enough for such a message in any script

STREAM_WINDOW_BYTES = 4 * 1024 * 1024  # in flight on one stream: 60 MB/s at a round trip of 50 ms

# Left to find the window by itself, grpc answers most messages with a ping. That nearly doubles what a heartbeat costs.
_FIXED_WINDOW = (("grpc.http2.bdp_probe", 0), ("grpc.http2.lookahead_bytes", STREAM_WINDOW_BYTES))

LoadIdentity = Callable[[], "NodeIdentity"]


class ClientKeys(Protocol):
    """What a client needs for the control port: a `NodeIdentity`, or the three files of a person."""

    @property
    def key_pem(self) -> bytes: ...  # noqa: D102
    @property
    def certificate_pem(self) -> bytes: ...  # noqa: D102
    @property
    def root_pem(self) -> bytes: ...  # noqa: D102
    def problem(self, now_ns: int) -> str: ...  # noqa: D102


def control_server_credentials(load: LoadIdentity) -> Any:
    """Return credentials for the control port, where both sides need a certificate of this cluster.

    `load` is called for every handshake, so that a renewed certificate is used without a restart. It runs in
    grpc's threads.
    """
    return _server(load, demand_client=True)


def bootstrap_server_credentials(load: LoadIdentity) -> Any:
    """Return credentials for the bootstrap port, where only the server needs a certificate."""
    return _server(load, demand_client=False)


def _server(load: LoadIdentity, *, demand_client: bool) -> Any:
    first = load()
    import grpc  # see `channel.load_grpc`

    return grpc.dynamic_ssl_server_credentials(
        _configuration(first), new_configurations(load, first), require_client_authentication=demand_client
    )


def new_configurations(load: LoadIdentity, known: "NodeIdentity") -> Callable[[], Any]:
    """Return a function for grpc, which gives the configuration of a server if it has changed, else None.

    grpc replaces its keys then, also while another thread makes a handshake with them, which can crash the process.
    So it must not be told of a change for every handshake.
    """

    def fetch() -> Any:
        nonlocal known
        if (current := load()) == known:
            return None
        known = current
        return _configuration(current)

    return fetch


def _configuration(identity: "NodeIdentity") -> Any:
    chain = [(identity.key_pem, identity.certificate_pem)]
    import grpc  # see `channel.load_grpc`

    return grpc.ssl_server_certificate_configuration(chain, identity.root_pem)


def control_channel_credentials(identity: ClientKeys) -> Any:
    """Return credentials for a connection to the control port of a manager."""
    import grpc  # see `channel.load_grpc`

    return grpc.ssl_channel_credentials(identity.root_pem, identity.key_pem, identity.certificate_pem)


def bootstrap_channel_credentials(trusted_pem: bytes) -> Any:
    """Return credentials for a connection to the bootstrap port of a manager.

    `trusted_pem` is the cluster's root certificate. Before that is known, it is the certificate that the server
    presented, which proves nothing. Never send a secret over such a connection.
    """
    import grpc  # see `channel.load_grpc`

    return grpc.ssl_channel_credentials(trusted_pem)


def server_options() -> list[tuple[str, int]]:
    """Return the options of every server: limits, keepalive, and an error if another process uses the port."""
    return [
        *_FIXED_WINDOW,
        ("grpc.so_reuseport", 0),
        ("grpc.max_receive_message_length", limits.request_bytes_max),
        ("grpc.max_send_message_length", limits.message_bytes_max),
        ("grpc.max_metadata_size", METADATA_BYTES_MAX),
        ("grpc.server_handshake_timeout_ms", limits.handshake_timeout_ms),
        ("grpc.keepalive_time_ms", limits.keepalive_period_ms),
        ("grpc.keepalive_timeout_ms", limits.keepalive_timeout_ms),
        ("grpc.keepalive_permit_without_calls", 1),
        ("grpc.http2.min_recv_ping_interval_without_data_ms", limits.keepalive_period_ms // 2),
        ("grpc.http2.ping_timeout_ms", limits.keepalive_behind_data_ms),  # see `channel_options`
        ("grpc.http2.max_ping_strikes", 0),
    ]


def bootstrap_server_options() -> list[tuple[str, int]]:
    """Return the options of the bootstrap port. Anybody can connect to it, so its limits are low."""
    bounds = {
        "grpc.max_receive_message_length": limits.bootstrap_request_bytes_max,
        "grpc.http2.lookahead_bytes": limits.bootstrap_request_bytes_max,
        "grpc.max_connection_idle_ms": limits.bootstrap_idle_ms,
        "grpc.max_connection_age_ms": limits.bootstrap_connection_ms,
        "grpc.max_connection_age_grace_ms": limits.bootstrap_idle_ms,
        "grpc.max_concurrent_streams": limits.bootstrap_streams_max,
    }
    return list({**dict(server_options()), **bounds}.items())


def channel_options(*, verified: bool, uploads: bool = False) -> list[tuple[str, int | str]]:
    """Return the options of every channel. With TLS (`verified`), the server must be a manager of the cluster.

    grpc pings when it has received nothing for a while, and only `ping_timeout_ms` bounds the wait for the answer. A
    ping waits behind all that was sent before it, so whoever `uploads` over a network has to wait longer.
    """
    ping_ms = limits.keepalive_behind_data_ms if uploads else limits.keepalive_timeout_ms
    options: list[tuple[str, int | str]] = [
        *_FIXED_WINDOW,
        ("grpc.max_receive_message_length", limits.message_bytes_max),
        ("grpc.max_send_message_length", limits.request_bytes_max),
        ("grpc.max_metadata_size", METADATA_BYTES_MAX),
        ("grpc.keepalive_time_ms", limits.keepalive_period_ms),
        ("grpc.keepalive_timeout_ms", limits.keepalive_timeout_ms),
        ("grpc.keepalive_permit_without_calls", 1),
        ("grpc.http2.ping_timeout_ms", ping_ms),
        ("grpc.http2.max_pings_without_data", 0),
        ("grpc.initial_reconnect_backoff_ms", limits.reconnect_backoff_ms_min),
        ("grpc.min_reconnect_backoff_ms", limits.connect_timeout_ms),
        ("grpc.max_reconnect_backoff_ms", limits.reconnect_backoff_ms_max),
        ("grpc.enable_http_proxy", 0),  # a proxy in the environment must not receive cluster traffic
        ("grpc.use_local_subchannel_pool", 1),  # closing a channel closes its connection
    ]
    if verified:
        from covey.identity import (
            MANAGER_NAME,  # here, because commands on the host itself need no certificates
        )

        options.append(("grpc.ssl_target_name_override", MANAGER_NAME))
    return options
