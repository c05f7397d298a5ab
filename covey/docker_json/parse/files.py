"""The bodies of requests that create and update secrets and configs."""

from msgspec import field
from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.objects import StoredFile
from covey.model.specs import StoredFileSpec
from covey.model.states import FileKind

from ..common import DockerDriver, DockerPart

_GOLANG = "golang"


class DockerFileSpec(DockerPart, frozen=True):
    """What a client wants for a secret or config. `Data` comes as base64."""

    Name: str = ""
    Labels: dict[str, str] = field(default_factory=dict)
    Data: bytes = b""
    Driver: DockerDriver = DockerDriver()
    Templating: DockerDriver = DockerDriver()

    def __repr__(self) -> str:
        """Leave out the data, because objects are printed in errors and logs."""
        return f"DockerFileSpec({self.Name!r}, {len(self.Data)} bytes)"


def file_spec(kind: FileKind, wanted: DockerFileSpec) -> StoredFileSpec:
    """Return the spec of a new secret or config. Raises `InvalidArgument` for drivers that Covey does not have."""
    noun = kind.name.lower()
    if wanted.Driver.Name:
        raise InvalidArgument(
            f"driver {wanted.Driver.Name!r}: the managers keep all {noun}s; leave it out, and send the data"
        )
    if wanted.Templating.Name not in ("", _GOLANG):
        raise InvalidArgument(
            f"template driver {wanted.Templating.Name!r}: use {_GOLANG}, or leave it out for plain data"
        )
    return StoredFileSpec(kind, wanted.Name, wanted.Labels, templated=bool(wanted.Templating.Name))


def updated_file_spec(file: StoredFile, wanted: DockerFileSpec) -> StoredFileSpec:
    """Return the spec after an update, which changes nothing but labels."""
    if wanted.Name != file.spec.name:
        raise only_labels(file)
    return replace(file.spec, labels=wanted.Labels)


def only_labels(file: StoredFile) -> InvalidArgument:
    """Return the error for an update that would change more, which Docker does not have. Programs match its text."""
    noun, name = file.spec.kind.name.lower(), file.spec.name
    return InvalidArgument(
        f"only updates to Labels are allowed; to give {noun} {name} new data, use `covey {noun} update {name} FILE`"
    )
