"""A task that serves gRPC's four kinds of calls with grpcio: `grpc_server.py ADDRESS:PORT NAME [PEM]`."""

import os
import signal
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc


def serve(address: str, name: str, pem_file: str = "") -> None:
    def unary(request: bytes, context: Any) -> bytes:
        if request == b"die":
            os._exit(1)
        if request == b"fail":
            context.abort(grpc.StatusCode.NOT_FOUND, "no such thing")
        if request == b"slow":
            time.sleep(0.05)
        return name.encode()

    def split(request: bytes, _context: Any) -> Iterator[bytes]:
        yield from request.split()

    def join(requests: Iterator[bytes], _context: Any) -> bytes:
        return b"".join(requests)

    def echo(requests: Iterator[bytes], _context: Any) -> Iterator[bytes]:
        yield from requests

    methods: dict[str, Any] = {
        "Unary": grpc.unary_unary_rpc_method_handler(unary),
        "Split": grpc.unary_stream_rpc_method_handler(split),
        "Join": grpc.stream_unary_rpc_method_handler(join),
        "Echo": grpc.stream_stream_rpc_method_handler(echo),
    }
    server = grpc.server(
        ThreadPoolExecutor(128), [grpc.method_handlers_generic_handler("test.Task", methods)]
    )
    if pem_file:
        pem = Path(pem_file).read_bytes()
        server.add_secure_port(address, grpc.ssl_server_credentials([(pem, pem)]))
    else:
        server.add_insecure_port(address)
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))  # without finishing its calls
    server.start()
    server.wait_for_termination()


if __name__ == "__main__":
    serve(*sys.argv[1:])
