"""A program that calls every RPC, call to a node and route of Docker's API at one manager, with the user's certificate.

It prints for each whether the role of the caller was admitted. The requests are empty.
"""

import asyncio
import http.client
import json
import os
import re
import ssl
import sys
from collections.abc import AsyncIterator
from contextlib import aclosing, closing
from typing import Any

from covey.client import certificate_files
from covey.errors import CoveyError, Unsupported
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel, connect_control
from covey.wire.method import ClientStream, ServerStream, Unary
from covey.wire.services import NodeCallsService, all_methods
from gateway.docker_api import membership
from gateway.docker_api.changes import routes as change_routes
from gateway.docker_api.local import routes as local_routes
from gateway.docker_api.reading import _ANSWERS


async def _passes(channel: Channel, method: Any, request: Any, name: str) -> bool:
    async def requests() -> AsyncIterator[Any]:
        yield request

    try:
        if isinstance(method, Unary):
            await channel.call(method, request)
        elif isinstance(method, ClientStream):
            await channel.send(method, requests())
        else:
            is_one = isinstance(method, ServerStream)
            async with aclosing(
                channel.stream(method, request) if is_one else channel.exchange(method, requests())
            ) as answers:
                await anext(answers, None)
    except Unsupported:  # only a local socket serves it
        return False
    except CoveyError as error:
        if "internal error" in str(error):
            raise
        return f"does not allow {name};" not in str(error)
    return True


async def _rpcs(host: str) -> dict[str, bool]:
    async with connect_control(f"{host}:2377", certificate_files.load()) as channel:
        found = {each.name: await _passes(channel, each, each.request(), each.name) for each in all_methods()}
        for kind in NodeCallRequest.DESCRIPTOR.oneofs_by_name["kind"].fields:
            empty: Any = {} if kind.message_type else getattr(NodeCallRequest(), kind.name)
            request = NodeCallRequest(**{kind.name: empty})
            found[kind.name] = await _passes(
                channel, NodeCallsService.call_node, request, kind.name.replace("_", " ")
            )
    return found


def _routes(host: str) -> dict[str, bool]:
    routes = [(method, path) for method, path, _ in (*local_routes._ROUTES, *change_routes._ROUTES)]
    routes += [("GET", path) for path, _ in _ANSWERS] + [
        ("POST", path) for path in (*membership.PATHS, "/auth")
    ]
    others = "_ping version events swarm swarm/unlockkey distribution/x/json configs/x services/x/logs tasks/x/logs"
    folder, found = os.environ[certificate_files.VARIABLE], dict[str, bool]()
    tls = ssl.create_default_context(cafile=f"{folder}/ca.pem")
    tls.load_cert_chain(f"{folder}/cert.pem", f"{folder}/key.pem")
    for method, pattern in (*routes, *(("GET", f"/{each}") for each in others.split())):
        path = re.sub(r"\(.*?\)", "shop_web", pattern)
        with closing(http.client.HTTPSConnection(host, 2376, timeout=30, context=tls)) as connection:
            connection.request(method, path)
            found[f"{method} {path}"] = connection.getresponse().status != 403
    return found


if __name__ == "__main__":
    print(json.dumps(asyncio.run(_rpcs(sys.argv[1])) | _routes(sys.argv[1])))
