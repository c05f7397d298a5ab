"""A socket that answers `docker stack deploy` like the daemon of an empty swarm, and records what the command creates."""

import asyncio
import json
import os
import re
from collections import defaultdict
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from aiohttp import web

Created = Mapping[str, list[dict[str, Any]]]
"""The bodies of the requests, by kind: networks, secrets, configs and services."""


def deploy(folder: Path, stack: str, *files: str, shell: Mapping[str, str]) -> Created:
    """Deploy stack files of a folder with the `docker` command, and return what it created."""
    return asyncio.run(_deploy(folder, stack, files, shell))


async def _deploy(folder: Path, stack: str, files: tuple[str, ...], shell: Mapping[str, str]) -> Created:
    created = defaultdict[str, list[dict[str, Any]]](list)

    async def answer(request: web.Request) -> web.Response:
        path = re.sub(r"^/v1\.\d+", "", request.path)
        kind, name = [*path.split("/")[1:], ""][:2]
        if kind == "_ping":
            return web.Response(headers={"Api-Version": "1.50"})
        if name == "create":
            created[kind].append(await request.json())
            return _json({"ID": "new", "Id": "new"}, 201)
        if kind == "info":
            return _json({"Swarm": {"ControlAvailable": True, "LocalNodeState": "active"}})
        if kind in ("secrets", "configs") and not name:
            named = json.loads(request.query["filters"])["name"]
            return _json([{"ID": each, "Spec": {"Name": each}} for each in named])
        if kind == "networks" and name:
            return _json({"Name": name, "Scope": "swarm"})
        return _json({"message": "not found"}, 404) if name else _json([])

    application = web.Application()
    application.router.add_route("*", "/{any:.*}", answer)
    runner = web.AppRunner(application)
    await runner.setup()
    try:
        await web.UnixSite(runner, str(folder / "docker.sock")).start()
        for file in files:  # Docker 20.10 insists on a version
            (folder / f"versioned-{file}").write_text(f'version: "3.9"\n{(folder / file).read_text()}')
        files = tuple(part for file in files for part in ("-c", f"versioned-{file}"))
        command = ("stack", "deploy", "--resolve-image", "never", *files, stack)
        environment = {
            **shell,
            "DOCKER_HOST": f"unix://{folder}/docker.sock",
            "DOCKER_CONFIG": f"{folder}/none",
        }
        process = await asyncio.create_subprocess_exec(
            "docker",
            *command,
            cwd=folder,
            env={"PATH": os.environ["PATH"], **environment},
            stderr=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.DEVNULL,
        )
        _, errors = await asyncio.wait_for(process.communicate(), 60)
        assert process.returncode == 0, errors.decode()
    finally:
        await runner.cleanup()
    return created


def _json(data: object, status: int = 200) -> web.Response:
    return web.Response(
        body=json.dumps(data).encode(), status=status, headers={"Content-Type": "application/json"}
    )
