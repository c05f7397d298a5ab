"""A store with secrets and configs."""

from random import Random

from covey.model.objects import Revision, Service, StoredFile
from covey.model.specs import StoredFileSpec
from manager.control.files.changes import update_file
from manager.store.draft import Draft
from manager.store.tables import Tables

DB = StoredFileSpec(name="db")
RNG = Random(1)


class FileStore:
    """A store, and what people do to it."""

    def __init__(self) -> None:
        self.tables = Tables()

    def do(self, function, *arguments, **options):
        draft = Draft(self.tables)
        result = function(draft, *arguments, **options)
        self.tables.commit(draft.transaction())
        return result

    def secret(self, name: str = "db") -> StoredFile:
        (found,) = (file for file in self.tables.all(StoredFile) if file.spec.name == name)
        return found

    def service(self, name: str = "web") -> Service:
        (found,) = (service for service in self.tables.all(Service) if service.name == name)
        return found

    def pins(self, name: str = "web") -> list[tuple[str, int]]:
        revision = self.tables.get(Revision, self.service(name).revision_id)
        assert revision is not None
        return [(each.name, each.version) for each in revision.spec.task.container.secrets]

    def renew(self, data: bytes, **options) -> list[str]:
        file = self.secret()
        return self.do(update_file, file.id, file.meta.version, file.spec, data, RNG, 2, **options)[1]
