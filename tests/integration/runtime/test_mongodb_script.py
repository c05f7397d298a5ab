"""The script for MongoDB runs in a container, with stand-ins for the programs. `make apps` has the real ones."""

import pytest

from covey.errors import FailedPrecondition
from devcluster.images import oci_layout
from tests.support.agents.container_bed import ContainerBed
from tests.support.data.database_bed import DatabaseBed
from tests.support.data.sample_databases import PASSWORD, SampleDatabase

pytestmark = pytest.mark.root
ARCHIVE = (
    b"\x6d\xe2\x99\x81" + b"a document\n" * 100 + b"\x08EOF\x00\x01\x12CRC\x0012345678\x00\xff\xff\xff\xff"
)
SHELL = """#!/bin/sh
echo "$*" >>/tmp/arguments
[ -e /tmp/started ] || { : >/tmp/started; exit 1; }
echo "covey-server: login $(cat /tmp/members)"
"""
TOOL = """#!/bin/sh
echo "$*" | tee -a /tmp/arguments >/tmp/options
cat /dev/fd/3 >/tmp/config
case $0 in *dump) cat /archive ;; *) cmp /archive - && . /tmp/outcome ;; esac
"""
SKIPPED = "printf '2027\\tcontinuing through error: %s\\n' "
TWICE = "'E11000 duplicate key error collection: shop.orders index: _id_ dup key: { _id: 1 }'"


def image() -> oci_layout.Image:
    programs = (
        oci_layout.LayerEntry("archive", ARCHIVE),
        oci_layout.text("bin/mongosh", SHELL, 0o755),
        *(oci_layout.text(f"bin/{name}", TOOL, 0o755) for name in ("mongodump", "mongorestore")),
    )
    config: dict[str, object] = {
        "Entrypoint": ["sh", "-c", "sleep 600", "mongod"],
        "Cmd": ["--port=27100"],
        "Env": ["PATH=/bin"],
        "WorkingDir": "/",
    }
    return oci_layout.Image((oci_layout.busybox_layer(), programs), config)


def test_the_password_is_in_no_argument_and_no_skipped_document_goes_unnoticed(bed: ContainerBed) -> None:
    login = {"MONGO_INITDB_ROOT_USERNAME": "owner", "MONGO_INITDB_ROOT_PASSWORD": PASSWORD}
    db = DatabaseBed(bed, SampleDatabase("mongodb", image, "/data/db", login, "", "", "", "", ""))

    async def load(dump: bytes, outcome: str) -> list[str]:
        await db.shell(f"cat >/tmp/outcome <<'END'\n{outcome}\nEND")
        return await db.load(dump)

    async def steps() -> None:
        await db.start_empty()
        await db.shell("echo 0 >/tmp/members")
        assert await db.dump() == b"MongoDB dump, members: 0 locked\n" + ARCHIVE
        standalone = b"MongoDB dump, members: 0\n" + ARCHIVE  # as 0.8.0 made it, without a lock
        assert "--oplog" not in await db.shell("cat /tmp/options")
        assert await db.shell("cat /tmp/config") == "password: '{}'\n".format(PASSWORD.replace("'", "''"))
        await db.shell("echo 1 db:27100 >/tmp/members")
        member = await db.dump()
        assert "--oplog --host=127.0.0.1 --port=27100" in await db.shell("cat /tmp/options")

        assert await load(member, SKIPPED + TWICE) == []
        assert "--oplogReplay" in await db.shell("cat /tmp/options")
        assert [each.endswith("in: shop.orders") for each in await load(standalone, SKIPPED + TWICE)] == [
            True
        ]
        assert (await db.loaded(standalone)).failure_count == 0
        await load(member, SKIPPED + "'Document failed validation'")
        assert (await db.loaded(member)).failures == ["ERROR: Document failed validation"]
        with pytest.raises(FailedPrecondition, match=r"(?s)has not loaded the whole dump.*Failed: no space$"):
            await load(member, "echo 'Failed: no space'; echo '9 document(s) restored successfully.'; exit 1")
        assert "(word)" not in await db.shell("cat /tmp/arguments")

    db.play(steps)
