"""Which services the default schedule of backups leaves out, although they take it. Pure."""

from collections.abc import Collection, Iterable

from covey.backups.dumped_files import saved_mounts
from covey.model.backups import has_dump
from covey.model.objects import Task
from covey.model.specs import ServiceSpec

from .bindings import is_separate
from .database_servers import database_server


def has_database(spec: ServiceSpec, tasks: Iterable[Task]) -> bool:
    """Tell whether anything suggests that a service writes to the files of a database."""
    return has_dump(spec) or ((server := database_server(spec, tasks)) is not None and bool(server.mounts))


def is_dispensable(spec: ServiceSpec, tasks: Iterable[Task]) -> bool:
    """Tell whether a service has declared files that each replica can do without, such as a cache."""
    return is_separate(spec) and not has_database(spec, tasks)


def has_data_to_save(spec: ServiceSpec, tasks: Collection[Task]) -> bool:
    """Tell whether the default schedule would save anything of a service."""
    return (bool(saved_mounts(spec)) or has_database(spec, tasks)) and not is_dispensable(spec, tasks)
