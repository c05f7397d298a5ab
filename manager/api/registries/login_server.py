"""Serves the requests about the cluster's logins at registries."""

# shell: serves requests, and asks registries

import logging
import time
from collections.abc import Awaitable, Callable

from covey.errors import PermissionDenied
from covey.model.images.registries import registry_name
from covey.model.objects import RegistryLogin
from covey.model.specs import RegistryAuth
from covey.v1 import control_pb2 as pb
from covey.v1 import dispatcher_pb2, specs_pb2
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService, DispatcherService
from manager.control.services.details import author_of
from manager.store.store import Store

from .logins import check_credentials, log_in, log_out, login_for_task

log = logging.getLogger(__name__)

CheckLogin = Callable[[str, RegistryAuth], Awaitable[None]]


class LoginServer:
    """Serves people who log in, and agents that pull. `check_login` asks a registry whether it accepts a login.

    `node_id` is this manager's.
    """

    def __init__(self, store: Store, check_login: CheckLogin, node_id: str) -> None:
        self._store = store
        self._check_login = check_login
        self._node_id = node_id

    def bindings(self) -> list[BoundMethod]:
        """List the methods for people and tools."""
        return [
            bind(ControlService.log_in_to_registry, self._log_in),
            bind(ControlService.log_out_of_registry, self._log_out),
        ]

    def node_bindings(self) -> list[BoundMethod]:
        """List the methods for agents."""
        return [bind(DispatcherService.fetch_registry_login, self._fetch)]

    async def _log_in(self, request: pb.LogInToRegistryRequest, caller: Caller) -> pb.LogInToRegistryResponse:
        registry, auth = registry_name(request.registry), from_message(request.auth, RegistryAuth)
        check_credentials(registry, auth)
        await self._check_login(registry, auth)
        author = author_of(self._store, caller, self._node_id)
        login = RegistryLogin(registry, auth, time.time_ns(), author)
        await self._store.update(lambda draft: log_in(draft, login))
        return pb.LogInToRegistryResponse()

    async def _log_out(
        self, request: pb.LogOutOfRegistryRequest, caller: Caller
    ) -> pb.LogOutOfRegistryResponse:
        registry = registry_name(request.registry)
        await self._store.update(lambda draft: log_out(draft, registry))
        return pb.LogOutOfRegistryResponse()

    async def _fetch(
        self, request: dispatcher_pb2.FetchRegistryLoginRequest, caller: Caller
    ) -> dispatcher_pb2.FetchRegistryLoginResponse:
        try:
            auth = login_for_task(self._store, caller.node_id, request.task_id)
        except PermissionDenied as error:
            log.warning("node %s was refused the login for a registry: %s", caller.node_id, error)
            raise
        if auth is None:
            return dispatcher_pb2.FetchRegistryLoginResponse()
        return dispatcher_pb2.FetchRegistryLoginResponse(auth=to_message(auth, specs_pb2.RegistryAuth))
