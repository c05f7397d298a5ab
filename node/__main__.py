"""The `coveyd` command."""

# shell: the process's entry point

import asyncio
import logging
import os
import random
import signal
import socket
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any

import click

import covey.wire  # before grpc  # noqa: F401
from covey import limits
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, Unavailable
from covey.io import host_key, logs, process
from covey.io.linux import require_linux
from covey.io.state_disks import OF_COVEYD, missing_disk
from covey.io.syscalls import forbid_core_dumps
from covey.io.waiting import cancel_and_wait
from covey.metrics.page_server import serving_metrics
from covey.version import VERSION
from covey.wire.server import serve_unix

from . import late_disks, lock, lock_operations, moves, orphans, readiness
from .daemon import Daemon
from .daemon_server import DaemonServer
from .membership import host_config
from .metrics import read_metrics
from .processes import Processes
from .settings import DaemonSettings, load, setting_flags

log = logging.getLogger("node")

Commands = Mapping[str, Sequence[str]]


def python_commands(settings: DaemonSettings) -> Commands:
    """Return the commands that start a node's processes. With `-P`, Python imports nothing from the working directory."""
    run = Path(settings.run_dir)
    modules = {"agent": "agent", "dns": "agent.dns", "gateway": "gateway", "manager": "manager"}
    return {
        name: (sys.executable, "-P", "-m", module, "--config", str(run / _config_name(name)))
        for name, module in modules.items()
    }


def _config_name(process: str) -> str:
    """Return which file configures a process. The gateway runs on hosts that are no node, too."""
    return "host.json" if process == "gateway" else "node.json"


@click.command(
    context_settings={"help_option_names": ["-h", "--help"]},
    params=[
        click.Option(
            ["--config"], type=click.Path(path_type=Path), help="Configuration file [/etc/covey/coveyd.toml]."
        ),
        *setting_flags(),
    ],
)
@click.option(
    "--stop-tasks",
    is_flag=True,
    help="Stop all containers of this node, then exit. coveyd must not be running.",
)
@click.option(
    "--wait",
    is_flag=True,
    help="Wait until the processes of the running coveyd have started, then exit. Fails if one keeps exiting.",
)
@click.version_option(VERSION, prog_name="coveyd")
def main(config: Path | None, stop_tasks: bool, wait: bool, **flags: Any) -> None:
    """Run the node daemon. It makes this host a node of a Covey cluster, and supervises the node's processes.

    On SIGTERM, coveyd and the node's processes exit, and the containers keep running. On SIGHUP, coveyd
    reloads its settings.

    Example: coveyd --node-name web1 --insecure-registry 192.0.2.7:5000
    """
    try:
        require_linux("a node", "add a Linux host to a cluster with `covey node add`")
        if os.geteuid() != 0:
            raise FailedPrecondition(
                "coveyd must run as root, because it creates namespaces, mounts and cgroups"
            )
        reload = partial(load, config, flags)
        tell_systemd = partial(_tell_systemd, os.environ.get("NOTIFY_SOCKET", ""))
        settings = reload() if wait or stop_tasks else late_disks.wait_for_settings(reload, tell_systemd)
        if wait:
            if problem := asyncio.run(readiness.wait_started(Path(settings.run_dir))):
                click.echo(f"coveyd: {problem}", err=True)
            return
        _configure_logs(settings)
        forbid_core_dumps()
        asyncio.run(run(settings, python_commands(settings), reload, stop_tasks=stop_tasks))
    except CoveyError as error:
        click.echo(logs.with_priority(f"coveyd: {error}", logging.ERROR), err=True)
        sys.exit(2 if isinstance(error, InvalidArgument) else 1)


async def run(
    settings: DaemonSettings,
    commands: Commands,
    reload: Callable[[], DaemonSettings],
    *,
    stop_tasks: bool = False,
) -> None:
    """Run coveyd until SIGTERM or SIGINT, or only stop this node's tasks."""
    with ExitStack() as locks:
        locks.callback(os.close, lock_fd := lock.acquire(Path(settings.run_dir), "run-dir"))

        def lock_state() -> None:
            if missing := missing_disk(Path(settings.state_dir), OF_COVEYD):
                raise FailedPrecondition(missing)
            locks.callback(os.close, lock.acquire(Path(settings.state_dir), "state-dir"))

        await _run(settings, commands, reload, orphans.node_mark(lock_fd), stop_tasks, lock_state)


async def _run(
    settings: DaemonSettings,
    commands: Commands,
    reload: Callable[[], DaemonSettings],
    own: str,
    stop_tasks: bool,
    lock_state: Callable[[], None],
) -> None:
    notify = os.environ.pop("NOTIFY_SOCKET", "")  # only for coveyd, not for its processes
    environment = {**os.environ, orphans.VARIABLE: own, "PYTHONUNBUFFERED": "1"}
    environment["OPENBLAS_NUM_THREADS"] = "1"  # numpy would start a thread for each core, and never use them
    stop_command = [*commands["agent"], "--stop-tasks"]
    # Running containers need DNS, so this process stays until the next coveyd starts another one.
    left = {"dns"} if _serves_names(settings) and not stop_tasks else set[str]()
    old = [command for name, command in commands.items() if name not in left]
    ended = await asyncio.to_thread(orphans.end_orphans, own, [*old, stop_command])
    if ended:
        log.warning("stopped processes that an earlier coveyd left behind: %s", ", ".join(map(str, ended)))
    processes = Processes(commands, environment, host_key.create())
    daemon = Daemon(settings, processes, stop_command, environment, random.SystemRandom())
    if stop_tasks:
        lock_state()
        await daemon.stop_tasks()
        return
    stopping = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stopping.set)
    loop.add_signal_handler(signal.SIGHUP, _reload, daemon, reload)
    await late_disks.wait_for_state(daemon, stopping, partial(_tell_systemd, notify))
    if not stopping.is_set():
        lock_state()
        await _serve(daemon, reload, partial(orphans.end_orphans, own, [commands["dns"]]), stopping, notify)


async def _serve(
    daemon: Daemon,
    reload: Callable[[], DaemonSettings],
    end_names: Callable[[], object],
    stopping: asyncio.Event,
    notify: str,
) -> None:
    settings, processes = daemon.settings, daemon.processes
    server = await serve_unix(Path(settings.run_dir) / "covey.sock", DaemonServer(daemon).bindings())
    background = [
        asyncio.create_task(processes.run()),
        asyncio.create_task(daemon.keep_renewing()),
        asyncio.create_task(moves.follow_host(daemon, lambda: reload().node_name)),
        asyncio.create_task(lock_operations.watch_stored_keys(daemon)),
        asyncio.create_task(_recover(daemon, end_names)),
    ]
    _tell_systemd(notify, "READY=1\nSTATUS=")
    metrics = host_config(settings).metrics_socket("coveyd")
    try:
        async with serving_metrics(metrics, partial(read_metrics, daemon)):
            await _until(stopping, background)
    finally:
        await server.stop(1)
        await processes.close(leave=["dns"] if _serves_names(daemon.settings) else [])
        if notify and await _host_stops():
            await _stop_tasks_of_host(daemon)
        else:
            log.info("coveyd is stopping; containers keep running")
        await cancel_and_wait(*background)


async def _host_stops() -> bool:
    """Return whether systemd is stopping the whole host, not only coveyd."""
    try:
        state = await process.run(
            [process.require_program("systemctl", "systemd"), "is-system-running"],
            timeout_s=limits.status_timeout_s,
        )
    except Unavailable as error:
        log.warning("cannot ask systemd whether this host is stopping: %s", error)
        return False
    return state.stdout.strip() == b"stopping"


async def _stop_tasks_of_host(daemon: Daemon) -> None:
    """Stop the containers in order. Else systemd ends them at last, all processes at once and without grace periods."""
    log.info("this host is stopping: stopping its containers")
    try:
        await daemon.stop_tasks()
    except CoveyError as error:
        log.error("%s", error)


def _serves_names(settings: DaemonSettings) -> bool:
    """Return whether the DNS process serves any container, according to its file."""
    return any((Path(settings.run_dir) / "dns" / "resolvers").glob("*"))


async def _recover(daemon: Daemon, end_names: Callable[[], object]) -> None:
    try:
        await daemon.recover()
        if daemon.known is None:
            await asyncio.to_thread(end_names)  # not in a cluster, but the DNS process has the names of one
    except (CoveyError, OSError) as error:
        # The socket stays open, because `covey info` and `covey leave --force` are the way out.
        log.error("this node cannot run: %s", error)


def _configure_logs(settings: DaemonSettings) -> None:
    logs.configure("coveyd", settings.log_level, settings.log_format, Path(settings.run_dir) / "logs")
    logs.warn_of_unknown_parts(settings.log_level)


def _reload(daemon: Daemon, read: Callable[[], DaemonSettings]) -> None:
    try:
        settings = read()
        daemon.reload(settings)
        _configure_logs(settings)
        log.info("settings reloaded")
    except (CoveyError, OSError) as error:
        log.error("cannot reload the settings, so the old ones are kept: %s", error)


async def _until(stopping: asyncio.Event, background: Sequence[asyncio.Task[None]]) -> None:
    """Wait for the request to stop. Raise the error of a background task that fails."""
    stop_requested = asyncio.create_task(stopping.wait())
    waiting: set[asyncio.Task[Any]] = {stop_requested, *background}
    while not stop_requested.done():
        done, waiting = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
        for task in done:
            task.result()


def _tell_systemd(path: str, state: str) -> None:
    """Tell systemd that coveyd is ready, if systemd started it with `Type=notify` (sd_notify(3))."""
    if path:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify, suppress(OSError):
            notify.sendto(state.encode(), path.replace("@", "\0", 1) if path[0] == "@" else path)


if __name__ == "__main__":
    main()
