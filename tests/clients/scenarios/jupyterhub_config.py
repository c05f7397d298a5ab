"""The hub of `test_jupyterhub.py`: a token for the test, no logins, and no proxy."""

import os
from typing import Any

from jupyterhub.proxy import Proxy

ROUTES: dict[str, Any] = {}


class RouteTable(Proxy):
    """Only keeps the routes. The test asks the hub for them, and goes to their targets itself."""

    should_start = False

    async def add_route(self, routespec: str, target: str, data: object) -> None:
        ROUTES[routespec] = {"routespec": routespec, "target": target, "data": data}

    async def delete_route(self, routespec: str) -> None:
        ROUTES.pop(routespec, None)

    async def get_all_routes(self) -> dict[str, Any]:
        return dict(ROUTES)


hub = get_config().JupyterHub  # noqa: F821 (the hub defines it for this file)
hub.proxy_class = RouteTable
hub.authenticator_class = "null"
hub.hub_ip = "0.0.0.0"
hub.hub_connect_ip = "127.0.0.1"
hub.services = [{"name": "test", "api_token": os.environ["TOKEN"]}]
hub.load_roles = [{"name": "test", "services": ["test"], "scopes": ["admin:users", "admin:servers", "proxy"]}]
