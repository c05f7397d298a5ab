"""Make `tests/compat/stored/RELEASE`: the files of a small cluster, and `contents.json`, what this code reads in them.

    git worktree add ../release COMMIT       and a .venv there (`make setup`)
    in that worktree, set `log_entries_between_snapshots = 60` in covey/limits.py, so that there is a snapshot
    replace its folder tests by that of this checkout
    .venv/bin/python -m tests.compat.make FOLDER       as root

`volume.tar.gz` is that release's backup of `odd_tree.make_volume`, and `volume.json` what `odd_tree.describe_volume` says
of the tree.

The cluster is one of `covey dev`. What it is asked for is as various as what is stored: change it freely for a later
release, and leave the files of earlier ones as they are. They hold keys and certificates of that cluster alone.
"""

import asyncio
import gzip
import json
import os
import re
import shlex
import shutil
import sqlite3
import subprocess
import sys
import time
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from agent.volumes.io import volume_files
from devcluster.images import oci_layout
from tests.support.data import odd_tree
from tests.support.waiting import wait_until

from . import reading

CLUSTER = "golden"
NODE = "m1"
OPTIONS = ("--allow", "devices", "--allow", "host-pid", "--btrfs", "1g")
COMMANDS = """
    network create --label größe=XL --subnet 10.50.0.0/24 shop
    network create --ipv6 both
    network create --opt encrypted vault
    service create --name web --replicas 2 --network name=shop,alias=www --publish 8080:80 --hostname {{.Task.Name}}
        --health-cmd 'wget -q -O /dev/null http://127.0.0.1/' --health-interval 1s --drain-time 0s --limit-memory 128m
        --label 'beschreibung=Größe 東京 ✓' --container-label team=a --env 'GREETING=grüß dich'
        --update-order start-first --update-monitor 0s IMAGES/web:1
    service create --name each --mode global --network both --network vault
        --publish mode=host,target=80,published=8081 IMAGES/web:1
    service create --name note --mode global-job --mount type=volume,source=data,target=/data
        IMAGES/tools:1 sh -c 'echo grüß > /data/note'
    service create --name once --mode replicated-job --replicas 2 IMAGES/tools:1 true
    service create --name resting --endpoint-mode dnsrr --network shop IMAGES/web:1
    service stop resting
    service update --image IMAGES/web:2 web
    service scale web=3
    secret create --label team=a password FILES/password
    config create greeting FILES/greeting
    service create --name reader --secret source=password,target=pw,mode=0400 --config greeting --shm-size 32m
        --depends-on web IMAGES/web:1
    stack deploy -c FILES/stack.yml blog
    service create --name plain --replicas 4 IMAGES/web:1
    cluster ca --rotate
    cluster update --data-wait 10m --route-trusted-proxies 192.0.2.0/24
    cluster client-certificate --role viewer --directory FILES/viewer anna
    service create --name routed --route shop.localhost/cgi-bin=80 --route http://plain.localhost --linger 1s IMAGES/web:1
    service create --name db --mount source=rows,target=/rows --data-wait forever --constraint node.hostname==m1
        --device /dev/null:/dev/nothing --pid host --place away=plain IMAGES/web:1
    service create --name elastic --reserve-cpu 0.01 --autoscale min=1,max=3,connections=100 IMAGES/web:1
    service create --name nightly --mode replicated-job --schedule '30 2 1 1 * zone=Europe/Berlin' IMAGES/tools:1 true
    service restart nightly
    service create --name tried --update-canary 1 --constraint node.hostname==m1 IMAGES/web:1
    service update --image IMAGES/web:2 tried
    run --name greeted --constraint node.hostname==m1 IMAGES/tools:1 echo hello
    image load -i FILES/image --tag own:1
    service create --name loaded --replicas 0 own:1
    secret create staff FILES/staff
    service create --name guarded --route staff.localhost,sticky=true,hsts=720h --allow-from 192.0.2.0/24
        --route-login staff --secret source=password,env=PASSWORD IMAGES/web:1
    service create --name limited --mode replicated-job --time-limit 1h IMAGES/tools:1 true
    node update --routes deny w1
    secret create backups FILES/backups
    backup destination backups
    service update --backup '@yearly keep-last=2' db
    backup run db
    network create --subnet 10.55.0.0/24 --ip-range 10.55.0.128/25 home
    service create --name fixed --network name=home,ip=10.55.0.10 --constraint node.hostname==m1 IMAGES/tools:1
    service create --name sidecar --network-of fixed IMAGES/web:1
    service create --name grpc --replicas 0 --route grpc.localhost=80,protocol=h2c IMAGES/web:1
    service create --name dumped --replicas 0 --backup '@yearly shrink-guard=off' --backup-database postgres IMAGES/web:1
    cluster client-certificate --deploys blog --directory FILES/pipeline blog-ci
    run --name noted --constraint node.hostname==m1 IMAGES/tools:1 sh -c 'echo grüß > /note'
    service create --name member --network shop --mount source=member-{{.Task.Slot}},target=/data --data-wait forever
        --health-cmd true --health-interval 1s --unhealthy-action keep --constraint node.hostname==m1 IMAGES/tools:1
    service create --name cache --mount source=cache,target=/cache --volume-sharing separate IMAGES/tools:1
    run --name weighed --constraint node.hostname==m1 --cpu-shares 512 --cpuset-cpus 0 --log-opt tag=weighed
        IMAGES/tools:1 true
    run --rm --constraint node.hostname==m1 --volume trashed:/data IMAGES/tools:1 sh -c 'echo grüß > /data/note'
    volume rm --node m1 trashed
    stack deploy --rollback-on-failure -c FILES/stack.yml -c FILES/second.yml blog
    stack rollback blog
    volume create --node m1 mirrored
    service create --name mirrored --standby 5s --mount source=mirrored,target=/data --volume-sharing exclusive
        IMAGES/tools:1 sh -c 'echo grüß > /data/note; exec idle'
    service create --name dependent --depends-on mirrored --constraint node.hostname==m1 IMAGES/tools:1
    service create --name documents --replicas 0 --backup @yearly --backup-database mongodb IMAGES/web:1
    node update --dns-address 192.0.2.1 m1
    service create --name watched --replicas 0 --route watched.localhost --update-max-errors 5% --userns private
        IMAGES/web:1
    secret update --revoke password FILES/greeting
    service update --mount-rm /cache --mount-add source=other-cache,target=/cache cache
    cluster update --risky-changes refuse
    secret create alerts FILES/alerts
    cluster update --notify alerts --notify-after 10s
    service create --detach --name homeless --constraint node.labels.none==1 IMAGES/web:1
"""  # something of every kind; a command goes on where a line is indented further
FILES = {
    "password": "geheim ✓\n",
    "greeting": "grüß dich\n",
    "staff": "ada:geheim\n",
    "backups": "RESTIC_REPOSITORY=FILES/restic\nRESTIC_PASSWORD=the-password-of-this-cluster\n",
    "alerts": "json://127.0.0.1:9/hook\n",  # nothing listens there, so the failure is stored
    "stack.yml": """
services:
  front:
    image: IMAGES/web:1
    secrets: [token]
    volumes: ["pages:/pages"]
    deploy: {replicas: 2}
secrets:
  token: {file: ./password}
volumes:
  pages:
""",
    "second.yml": "services: {front: {image: IMAGES/web:2, x-drain-time: 1s}}\n",
}
KEPT = (
    "state/node.json", "state/identity", "state/manager", "state/agent/t*", "state/containers/*/record.json",
    "state/volumes", "state/blobs", "state/interfaces.json", "run/node.json", "run/dns",
    "state/kept/*/kept.json", "state/kept/*/upper/note", "state/trash", "state/agent/volumes",
    "state/agent/usage.db*",
)  # fmt: skip


def covey(*words: str, **variables: str) -> str:
    """Run the command, and return what it prints."""
    done = subprocess.run(
        [sys.executable, "-m", "cli", *words],
        env={**os.environ, **variables},
        stdout=subprocess.PIPE,
        text=True,
        check=True,
    )
    return done.stdout


def main(folder: Path) -> None:
    """Make it all, and remove the cluster again."""
    covey("dev", "up", "--name", CLUSTER, "--managers", "1", "--workers", "1", *OPTIONS)
    try:
        rows = json.loads(covey("dev", "ls", "--name", CLUSTER, "--format", "json"))
        home = Path(next(row["log"] for row in rows if row["name"] == NODE)).parents[1]
        registry = next(row["address"] for row in rows if row["name"] == "registry")
        host, images = f"unix://{home}/run/covey.sock", f"{registry}:5000/demo"
        with TemporaryDirectory() as files:
            for name, text in FILES.items():
                Path(files, name).write_text(text.replace("IMAGES", images).replace("FILES", files))
            layer = (oci_layout.text("note", "grüß\n"),)
            oci_layout.write(oci_layout.Image((layer,), {"Cmd": ["/note"]}), Path(files, "image"))
            commands = COMMANDS.replace("IMAGES", images).replace("FILES", files)
            for command in re.split(r"\n {4}(?! )", commands)[1:]:
                covey(*shlex.split(command), COVEY_HOST=host)
        _switch_to_the_standby(host)
        status = ("cluster", "status", "--format", "json")
        wait_until(
            "a failed message", lambda: "notifications-failing" in covey(*status, COVEY_HOST=host), 180
        )
        time.sleep(2)  # until the last tables are written
        folder.mkdir(parents=True)
        covey("cluster", "backup", "--unencrypted", str(folder / "cluster.backup"), COVEY_HOST=host)
        covey("dev", "pause", NODE, "--name", CLUSTER)
        _copy(home, folder)
    finally:
        covey("dev", "down", "--name", CLUSTER)
    with TemporaryDirectory() as copy:  # what is opened is written to
        found = asyncio.run(reading.everything(shutil.copytree(folder, Path(copy) / "stored")))
    (folder / "contents.json").write_text(json.dumps(found, indent=1, ensure_ascii=False) + "\n")
    back_up_volume(folder, volume_files.__file__)


def _switch_to_the_standby(host: str) -> None:
    """Recover a volume from a lost node, and move it back.

    So the node whose files are kept has its standby, and its old copy in the trash.
    """

    def wait_for_standby(node: str) -> None:
        listed = partial(covey, "volume", "ls", COVEY_HOST=host)
        wait_until(f"a standby on {node}", lambda: re.search(f"{node}, .* behind", listed()), 120)

    def move_away() -> None:
        wait_for_standby("w1")
        covey("volume", "move", "mirrored", "--to", "w1", COVEY_HOST=host)
        wait_for_standby(NODE)

    move_away()
    covey("dev", "kill", "w1", "--name", CLUSTER)
    wait_until("w1 to be down", lambda: "Down" in covey("node", "ls", COVEY_HOST=host), 120)
    covey("service", "recover", "--yes", "mirrored", COVEY_HOST=host)
    covey("dev", "start", "w1", "--name", CLUSTER)
    move_away()


def back_up_volume(folder: Path, program: str) -> None:
    """Store the backup that a release's `volume_files.py` makes of an odd tree, and the tree's description."""
    with TemporaryDirectory() as place:
        tree = odd_tree.make_volume(Path(place, "tree"))
        archive = subprocess.check_output([sys.executable, "-I", "-S", "-X", "utf8", program, "pack", tree])
        (folder / "volume.tar.gz").write_bytes(gzip.compress(archive))
        (folder / "volume.json").write_text(json.dumps(odd_tree.describe_volume(tree), indent=1) + "\n")


def _copy(home: Path, folder: Path) -> None:
    """Copy what is kept, as a power loss would leave it, and bring sqlite's journals home in the copies."""
    for pattern in KEPT:
        for path in home.glob(pattern):
            to = folder / path.relative_to(home)
            to.parent.mkdir(parents=True, exist_ok=True)
            shutil.copytree(path, to) if path.is_dir() else shutil.copy(path, to)
    for path in folder.rglob("*.db"):
        with sqlite3.connect(path) as database:
            database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        database.execute("VACUUM")
        database.close()


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
