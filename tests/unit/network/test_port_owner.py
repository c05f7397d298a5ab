"""The owner of a socket of the kernel is searched once, as that reads all descriptors on the host."""

import socket
from unittest.mock import Mock, patch

from agent.network.io import port_reservations


def test_a_socket_without_a_process_is_searched_once_and_its_successor_is_found() -> None:
    with (
        socket.socket(type=socket.SOCK_DGRAM) as first,
        patch.object(port_reservations, "process_with_socket", Mock(return_value=0)) as search,
    ):
        first.bind(("127.0.0.1", 0))
        port = first.getsockname()[1]
        assert [port_reservations.port_owner("udp", port) for _ in range(3)] == [""] * 3
        assert search.call_count == 1
    with socket.socket(type=socket.SOCK_DGRAM) as second:
        second.bind(("127.0.0.1", port))
        assert "(pid " in port_reservations.port_owner("udp", port)
