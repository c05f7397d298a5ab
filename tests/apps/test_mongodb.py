"""The real MongoDB is saved under writes, damaged and restored, on a cluster and in single containers."""

import json
import secrets
import shlex
from collections.abc import Iterator
from contextlib import aclosing
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from covey import limits
from covey.errors import FailedPrecondition
from devcluster.images import oci_layout
from tests.apps import images, mongodb_image
from tests.apps.app_cluster import DevAppCluster
from tests.apps.sample import warnings_in
from tests.support.agents.container_bed import container_bed
from tests.support.data.database_bed import DatabaseBed
from tests.support.data.sample_databases import SampleDatabase
from tests.support.runs.leftovers import prefix

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
PASSWORD = ' it\'s a \\ "pass": $(word) #%40@/ä& '
LOGIN = {"MONGO_INITDB_ROOT_USERNAME": "the owner", "MONGO_INITDB_ROOT_PASSWORD": PASSWORD}
PRELUDE = """const env = process.env, file = env.MONGO_INITDB_ROOT_PASSWORD_FILE, shop = db.getSiblingDB("shop");
if (env.MONGO_INITDB_ROOT_USERNAME)
    db.auth(env.MONGO_INITDB_ROOT_USERNAME, file ? fs.readFileSync(file, "utf8") : env.MONGO_INITDB_ROOT_PASSWORD);
"""
FIRST_START = """db.getSiblingDB("shop").seed.insertOne({}); db.getSiblingDB("first").seed.insertOne({});
db.getSiblingDB("shop").createUser({user: "clerk", pwd: "first", roles: []});"""
FILL = """shop.seed.drop(); db.getSiblingDB("first").dropDatabase();
shop.orders.insertMany(Array.from({length: 20000}, (_, n) => ({_id: n, code: "c" + n, note: "x".repeat(500)})));
shop.orders.createIndex({code: 1}, {unique: true});
shop.runCommand({collMod: "orders", validator: {later: {$exists: true}}});
shop.createView("codes", "orders", [{$project: {code: 1}}]);
shop.createCollection("heat", {timeseries: {timeField: "at"}}); shop.heat.insertOne({at: new Date(0), degrees: 7});
db.notes.insertOne({});
shop.createRole({role: "reader", roles: ["read"], privileges: []});
shop.updateUser("clerk", {pwd: "second", roles: ["reader"]});"""
DAMAGE = """shop.orders.deleteMany({_id: {$gt: 9}}); shop.since.insertOne({}); db.since.insertOne({});
db.getSiblingDB("since").since.insertOne({}); shop.dropUser("clerk");
shop.createUser({user: "since", pwd: "since", roles: []}); shop.createRole({role: "since", roles: [], privileges: []});"""
CONTENTS = """const names = d => d.getCollectionNames().filter(n => !/^(system|tick|tock)/.test(n)).sort();
print(JSON.stringify([
    db.getMongo().getDBNames(), names(db), names(shop), shop.codes.countDocuments(), shop.heat.findOne().degrees,
    shop.runCommand({dbHash: 1, collections: ["orders"]}).md5, shop.orders.getIndexes(),
    shop.getCollectionInfos({name: "orders"})[0].options, db.system.roles.find().toArray(),
    db.system.users.find({db: "shop"}).toArray(), db.system.users.find({db: "admin"}, {roles: 1}).toArray(),
]))"""
# At any one moment, `tocks` has as many documents as `ticks`, or one less.
WRITER = """for (let n = 1; ; n++) {
    shop.ticks.insertOne({_id: n}); shop.tocks.insertOne({_id: n}); shop.heat.insertOne({at: new Date(), degrees: 7});
}"""
TICKS = "print(shop.ticks.countDocuments(), shop.tocks.countDocuments(), Math.max(0, ...shop.ticks.distinct('_id')))"
INITIATE = """try { rs.status() } catch { rs.initiate({_id: "rs0", members: [{_id: 0, host: "HOST"}]}) }
while (!db.hello().isWritablePrimary) sleep(200);"""


def client(program: str, port: int = 27017) -> list[str]:
    return ["mongosh", "--quiet", "--port", str(port), "admin", "--eval", f"{PRELUDE}{program}; undefined"]


@pytest.mark.parametrize("is_member", [False, True], ids=["standalone", "replica-set"])
def test_a_restore_gives_the_documents_and_users_of_the_backup(
    dev: DevAppCluster, tmp_path: Path, is_member: bool
) -> None:
    def covey(*arguments: str) -> str:
        done = dev.attempt(arguments, dev.variables(), tmp_path)
        print(f"$ covey {' '.join(arguments)}\n{done.stdout}{done.stderr}")
        assert done.returncode == 0, dev.covey("service", "logs", "--tail", "20", "shop_db")
        return done.stdout + done.stderr

    def ask(program: str) -> str:
        return dev.covey("exec", "shop_db", *client(program, 27100), timeout_s=300)

    def ticks() -> list[int]:
        return [int(each) for each in ask(TICKS).split()]

    images.load(dev, "mongo:8", mongodb_image.like_official())
    (tmp_path / "backups").write_text(
        f"{dev.backup_storage(tmp_path / 'root')}RESTIC_PASSWORD={secrets.token_hex()}\n"
    )
    (tmp_path / "password").write_text(PASSWORD)
    (tmp_path / "key").write_text(secrets.token_hex())
    as_member = ["--replSet=rs0", "--keyFile=/run/secrets/key"] if is_member else []
    check = INITIATE.replace("HOST", "db:27100") if is_member else ""
    shell = mongodb_image.shell_mount()
    service = {
        "image": "mongo:8",
        "hostname": "db",
        "command": ["mongod", "--port=27100", *as_member],
        "environment": {
            "MONGO_INITDB_ROOT_USERNAME": "the owner",
            "MONGO_INITDB_ROOT_PASSWORD_FILE": "/run/secrets/password",
            "FIRST_START": FIRST_START,
        },
        "secrets": ["password", {"source": "key", "uid": "999", "mode": 0o400}],
        "healthcheck": {"test": ["CMD", *client(check, 27100)], "timeout": "2m", "start_period": "5m"},
        "volumes": ["data:/data/db", f"{shell.source}:{shell.target}:ro"],
        "x-backup": "@yearly keep-last=1",
        "x-backup-database": "mongodb",
    }
    files = {name: {"file": name} for name in ("password", "key")}
    (tmp_path / "shop.yml").write_text(
        json.dumps({"services": {"db": service}, "volumes": {"data": {}}, "secrets": files})
    )
    covey("secret", "create", "backups", "backups")
    covey("backup", "destination", "backups")
    assert warnings_in(covey("stack", "deploy", "-c", "shop.yml", "shop")) == []
    dev.until_ready("shop_db")
    ask(FILL)
    before = ask(CONTENTS)

    dev.covey("exec", "--detach", "shop_db", *client(WRITER, 27100))
    written = dev.until("the first writes", lambda: ticks()[1], 120)
    assert warnings_in(covey("backup", "run", "shop_db")) == []
    last = ticks()[0]
    ask(DAMAGE)

    covey("service", "stop", "shop_db")
    said = covey("backup", "restore", "--force", "shop_db")
    assert "the dump is of one moment" in said
    assert warnings_in(said) == []
    covey("service", "update", "--force", "shop_db")
    assert ask(CONTENTS) == before
    count, others, highest = ticks()
    assert written <= count == highest < last
    assert count - others in (0, 1)
    assert not is_member or ask("print(db.hello().me)") == "db:27100\n"


@pytest.fixture
def db(monkeypatch: pytest.MonkeyPatch) -> Iterator[DatabaseBed]:
    monkeypatch.setattr(limits, "backup_database_ready_s", 120)
    sample = SampleDatabase(
        *("mongodb", mongodb_image.like_official, mongodb_image.DATA, {**LOGIN, "FIRST_START": FIRST_START}),
        *("", "grep -qx mongod /proc/1/comm && netstat -ltn | grep :27", "", "", ""),
    )
    name = f"{prefix()}mongo"
    with TemporaryDirectory(prefix=f"{name}-") as folder, container_bed(Path(folder), name) as bed:
        bed.add_layer(oci_layout.text("etc/mongod.conf", "net: {port: 27200}\n"))
        yield DatabaseBed(bed, sample)


async def start(db: DatabaseBed, *args: str, env: dict[str, str]) -> None:
    await db.start_empty(*args, env=env, more_mounts=(mongodb_image.shell_mount(),))


async def answer(db: DatabaseBed, program: str, port: int = 27017) -> str:
    return await db.shell(shlex.join(client(program, port)))


def test_a_load_keeps_the_login_of_its_target_and_fails_if_anything_is_missing(db: DatabaseBed) -> None:
    async def steps() -> None:
        await start(db, env={"FIRST_START_S": "8"})
        assert b"clerk" in await db.dump(), "it has waited for the real server"
        await answer(db, FILL)
        before, dump = await answer(db, CONTENTS), await db.dump()

        await start(
            db, "mongod", "--config", "/etc/mongod.conf", env={"MONGO_INITDB_ROOT_PASSWORD": "of-staging"}
        )
        assert await db.load(dump) == []
        await answer(db, DAMAGE, 27200)
        assert await db.load(dump) == [], "as with a bind mount, which is not emptied"
        await db.kill_and_start()
        assert await answer(db, CONTENTS, 27200) == before
        assert (await db.run("grep -rls of-staging /tmp /data/db"))[1] == ""

        with pytest.raises(FailedPrecondition, match=r"(?s)has not loaded the whole dump.*duplicate key"):
            await db.load(dump.replace(b"c19999\0", b"c19998\0"))
        assert "covey-restore" not in await answer(db, "print(db.system.roles.distinct('role'))", 27200)
        await answer(db, "db.changeUserPassword('the owner', 'changed')", 27200)
        with pytest.raises(FailedPrecondition, match="refuses the login; set MONGO_INITDB_ROOT_USERNAME"):
            await db.dump()

    db.play(steps)


def test_a_standalone_server_is_locked_for_its_dump_and_no_longer(db: DatabaseBed) -> None:
    async def is_unlocked() -> bool:
        return await answer(db, "print(!!db.adminCommand({currentOp: 1}).fsyncLock)") == "false\n"

    async def steps() -> None:
        await start(db, env={})
        await db.until_healthy()
        await answer(db, FILL)
        async with aclosing(db.pieces()) as pieces:
            async for piece in pieces:
                if b"c100\0" in piece:
                    break
            assert not await is_unlocked()
        await db.until(is_unlocked)  # the script was killed
        async with db.running(shlex.join(client(WRITER))):
            await db.until(has_ticks)
            dump = await db.dump()
            assert (await is_unlocked(), await db.leftovers()) == (True, [])
        assert await db.load(dump) == []
        count, others, highest = map(int, (await answer(db, TICKS)).split())
        assert (count - others in (0, 1), count) == (True, highest)

    async def has_ticks() -> bool:
        return not (await answer(db, TICKS)).startswith("0 ")

    db.play(steps)


def test_a_dump_that_covey_has_chosen_names_other_files(db: DatabaseBed) -> None:
    async def steps() -> None:
        await start(db, "mongod", "--replSet", "rs0", env=dict.fromkeys(LOGIN, ""))
        await db.until_healthy()
        await answer(db, INITIATE.replace("HOST", "127.0.0.1:27017"))
        await db.dump(is_chosen=True)
        assert db.saved.warnings == []
        (db.data / "notes").touch()
        await db.dump(is_chosen=True)
        assert [each.rpartition(" ")[2] for each in db.saved.warnings] == ["/data/db/notes"]

    db.play(steps)


def test_a_member_without_a_login_loads_only_where_that_is_safe(db: DatabaseBed) -> None:
    member, no_login = ("mongod", "--replSet", "rs0"), dict.fromkeys(LOGIN, "")
    second = (
        "mkdir /tmp/second; "
        "exec mongod --replSet rs0 --port 27300 --dbpath /tmp/second --nounixsocket --bind_ip 127.0.0.1 >/dev/null"
    )
    hand_over = """rs.add("127.0.0.1:27300");
        while (!db.hello().secondary) try { rs.stepDown(3600, 5) } catch { sleep(500) }"""

    async def steps() -> None:
        await start(db, *member, env=no_login)
        await db.until_healthy()
        await answer(db, INITIATE.replace("HOST", "127.0.0.1:27017") + FILL)
        before, dump = await answer(db, CONTENTS), await db.dump()
        async with db.running(second):
            await db.until(lambda: succeeds(db, shlex.join(client("", 27300))))
            await answer(db, hand_over)
            of_two = await db.dump()
            with pytest.raises(FailedPrecondition, match=r"(?s)or a primary.*is a secondary"):
                await db.load(dump)

        await start(db, *member, env=no_login)
        with pytest.raises(FailedPrecondition, match="replica set with several members"):
            await db.load(of_two)
        (warning,) = await db.load(dump.replace(b"127.0.0.1:27017\n", b"127.0.0.2:27999\n", 1))
        assert "knows its member as 127.0.0.1:27017" in warning
        assert await answer(db, CONTENTS) == before
        await db.shell(warning[warning.index("mongosh") :].replace("27999", "27017"))
        assert await answer(db, "print(db.hello().me)") == "127.0.0.2:27017\n"

        await start(db, env=no_login)
        assert await db.load(of_two) == []
        assert await answer(db, CONTENTS) == before

    db.play(steps)


async def succeeds(db: DatabaseBed, command: str) -> bool:
    return (await db.run(command))[0] == 0
