"""`-v` and `--tmpfs`, as `docker run` has them."""

import pytest

from covey.errors import InvalidArgument
from covey.model.specs import Mount, TmpfsOptions
from covey.model.states import MountKind
from covey.parse.mounts import tmpfs, volume


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("/data", Mount(MountKind.VOLUME, "", "/data")),
        ("data:/data:ro,nocopy", Mount(MountKind.VOLUME, "data", "/data", read_only=True, no_copy=True)),
        ("/srv:/www:rw,z,rshared", Mount(MountKind.BIND, "/srv", "/www", propagation="rshared")),
        ("./html:/www", Mount(MountKind.BIND, "/home/./html", "/www")),
    ],
)
def test_volumes(text: str, meant: Mount) -> None:
    assert volume(text, "/home/{}".format) == meant


@pytest.mark.parametrize(
    "text", ["data", "a:b", ":/x", "a:/x:", "a:/x:ro:z", "a:/x:rshared", "a/b:/x", "/a:/x:fast"]
)
def test_wrong_volumes_are_quoted(text: str) -> None:
    with pytest.raises(InvalidArgument, match=repr(text)):
        volume(text)


def test_tmpfs() -> None:
    assert tmpfs("/run:rw,nosuid,exec,size=1k,mode=700").tmpfs == TmpfsOptions(1024, 0o700, executable=True)
    with pytest.raises(InvalidArgument, match="'uid=5' is not supported"):
        tmpfs("/run:uid=5")
