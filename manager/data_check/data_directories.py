"""Finds the databases that keep their mounts, but are told to look for their files in another directory."""

from collections.abc import Collection, Iterator
from pathlib import PurePosixPath

from covey.derived.server_programs import data_directory
from covey.model.objects import Service
from covey.model.risks import Risk, RiskKind
from covey.model.specs import ServiceSpec
from covey.model.storage import storage_at
from manager.store.view import View
from manager.volumes.held_files import SlotHistory

from . import texts
from .forecast import Forecast
from .servers import is_tool


def directory_risks(before: View, after: View, service: Service, reported: Collection[str]) -> Iterator[Risk]:
    """Yield the risk of another `PGDATA`, `--datadir` or the like, unless the loss of that mount is `reported`."""
    if (earlier := before.get(Service, service.id)) is None:
        return
    without, forecast = Forecast(before, earlier), Forecast(after, service)
    if (server := without.sharing.server) is None or is_tool(before, earlier):
        return
    new = _directory(server.title, forecast.spec)
    if new in ("", _directory(server.title, without.spec)):
        return
    history = SlotHistory(before, service.name, earlier)
    for slot in forecast.slots(history):
        had = history.spec_of(slot)
        if had is None or not (old := _directory(server.title, had)):
            continue
        paths = {each.path for each in history.files(slot) if PurePosixPath(old).is_relative_to(each.path)}
        if paths and paths.isdisjoint(reported) and storage_at(had, old) != storage_at(forecast.spec, new):
            yield Risk(
                RiskKind.OTHER_FILES, service.name, (), old, texts.other_directory(service.name, old, new)
            )
            return


def _directory(title: str, spec: ServiceSpec) -> str:
    """Return a server's data directory; empty if unknown. Images may change the usual one, so that needs a mount."""
    container = spec.task.container
    path = data_directory(title, (*container.command, *container.args), container.env)
    is_mounted = any(PurePosixPath(each.target) == PurePosixPath(path) for each in container.mounts)
    return path if is_mounted or path != data_directory(title, (), ()) else ""
