"""Wraps the handlers that a pipeline may call. Wrap with `Forwarding` afterwards, so that the state is current."""

# shell: wraps handlers, and asks nodes about volumes

import asyncio
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Iterable
from contextlib import aclosing
from typing import Any

from covey import limits
from covey.errors import Unavailable
from covey.model.objects import Node, Service
from covey.model.states import NodeState
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import ListVolumes
from covey.wire.method import Bidirectional, BoundMethod, Caller, Role, ServedBy, Unary
from manager.dispatcher.call_node import CallNode
from manager.store.store import Store

from .access_to_node import is_of_node, volume_copies
from .calls import affected_services, check_request, check_stream, narrowed
from .stack_scope import StackScope, has_access

NODES_AT_ONCE = 16


class StackConfinement:
    """Keeps the calls of pipelines within their stacks. Those of others pass as they are."""

    def __init__(self, store: Store, call_node: CallNode) -> None:
        self._store = store
        self._call_node = call_node

    def wrap(self, bindings: Iterable[BoundMethod]) -> list[BoundMethod]:
        """Return the bindings, with checks around those that are open to pipelines."""
        return [self._wrap(each) if Role.PIPELINE in each.method.roles else each for each in bindings]

    def _wrap(self, binding: BoundMethod) -> BoundMethod:
        def handler(asked: Any, caller: Caller) -> Any:
            if caller.role is not Role.PIPELINE:
                return binding.handler(asked, caller)
            return (self._one if isinstance(binding.method, Unary) else self._many)(binding, asked, caller)

        return BoundMethod(binding.method, handler)

    def _scope(self, caller: Caller) -> StackScope:
        return StackScope(self._store, caller.stack)

    async def _one(self, binding: BoundMethod, request: Any, caller: Caller) -> Any:
        if binding.method.served_by is ServedBy.LEADER:
            await self._store.barrier()
        check_request(self._scope(caller), request)
        for service in affected_services(self._scope(caller), request):
            await self._check_volumes(service)
        response = await binding.handler(request, caller)
        return narrowed(self._scope(caller), response)

    async def _many(self, binding: BoundMethod, asked: Any, caller: Caller) -> AsyncGenerator[Any, None]:
        if binding.method.served_by is ServedBy.ANY:
            await self._store.barrier()
        if isinstance(binding.method, Bidirectional):
            asked = self._checked(asked, caller)
        else:
            check_request(self._scope(caller), asked)
        scope, index = self._scope(caller), self._store.index
        async with aclosing(binding.handler(asked, caller)) as responses:
            async for response in responses:
                if index != self._store.index:
                    scope, index = self._scope(caller), self._store.index
                    check_stream(scope, asked)
                if (shown := narrowed(scope, response)) is not None:
                    yield shown

    async def _checked(self, requests: AsyncIterable[Any], caller: Caller) -> AsyncIterator[Any]:
        async for request in requests:
            check_request(self._scope(caller), request)
            yield request

    async def _check_volumes(self, service: Service) -> None:
        """Refuse a service with a volume that somebody has made as a bind. Nodes that are down cannot be asked."""
        names, places = dict[str, set[str]](), asyncio.Semaphore(NODES_AT_ONCE)
        for copy in volume_copies(self._store, service):
            if (node := self._store.get(Node, copy.home)) and node.status.state is not NodeState.DOWN:
                names.setdefault(node.id, set()).add(copy.name)

        async def ask(node_id: str) -> None:
            request = NodeCallRequest(node_id=node_id, list_volumes=ListVolumes())
            async with places, aclosing(self._call_node(request)) as responses:
                volumes = [each async for response in responses for each in response.volumes.volumes]
            for each in volumes:
                if each.name in names[node_id] and is_of_node(each.options):
                    raise has_access(service, f"volume {each.name} is a folder or disk of the node")

        try:
            async with asyncio.timeout(limits.rpc_timeout_s / 2):
                results = await asyncio.gather(*map(ask, names), return_exceptions=True)
        except TimeoutError:
            raise Unavailable(f"a node with a volume of {service.name} does not answer; try again") from None
        for error in filter(None, results):
            raise error
