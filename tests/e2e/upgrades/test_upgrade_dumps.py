"""The dumps that earlier releases made are restored after the upgrade."""

from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from covey.feature_level import FEATURE_LEVEL
from tests.support.clusters.locked_managers import restart
from tests.support.clusters.managers import several_managers
from tests.support.data import database_image
from tests.support.data.backups import PASSWORD
from tests.support.data.database_services import rows, shell, until_healthy
from tests.support.data.sample_databases import SAMPLES
from tests.support.releases.released import V0_4, V0_5, Release

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(1800)]
LOAD = '--command=psql -q -U "$POSTGRES_USER" postgres'


@pytest.mark.parametrize(
    ("commit", "names"), [(V0_4, ["postgres"]), (V0_5, list(SAMPLES))], ids=["0.4", "0.5"]
)
def test_the_dumps_of_a_release_are_restored(tmp_path: Path, commit: str, names: list[str]) -> None:
    release, saved = Release(tmp_path / "release", commit), dict[str, str]()
    by_command = commit == V0_4  # it knew no databases
    (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD={PASSWORD}\n")
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("olddumps", managers=1, workers=1))
        old = partial(release.run, "-m", "covey.cli", COVEY_HOST=f"unix://{dev.paths.socket('m1')}")
        old("secret", "create", "backups", str(tmp_path / "secret"))
        old("backup", "destination", "backups")
        for name in names:
            sample = SAMPLES[name]
            dump = '--backup-command=pg_dumpall --clean -U "$POSTGRES_USER"'
            old(
                *("service", "create", "-d", f"--name={name}", f"--mount=source={name},target={sample.data}"),
                *(f"--env={key}={value}" for key, value in sample.env.items()),
                *("--health-cmd", sample.health, "--health-interval=2s", "--health-start-period=5m"),
                *("--constraint=node.hostname==w1", "--backup=@yearly keep-last=9"),
                dump if by_command else f"--backup-database={sample.setting}",
                *(database_image.push(dev.paths, f"test/{name}", sample.image()), *sample.args),
            )
            until_healthy(dev, name)
            shell(dev, name, sample.asking(sample.fill))
            saved[name] = rows(dev, name)
            dev.covey("backup", "run", name, timeout_s=300)
            shell(dev, name, sample.asking("flushall" if name == "redis" else "DELETE FROM orders;"))
            old("service", "stop", name)

        for node in ("m1", "w1"):
            restart(dev, node)
        dev.until_agents_answer()
        dev.until(
            "the new level", lambda: dev.call(lambda client: client.cluster()).feature_level == FEATURE_LEVEL
        )
        for name in names:
            dev.covey("backup", "restore", "--force", name, *[LOAD] * by_command, timeout_s=600)
            assert rows(dev, name) == saved[name]
            dev.covey("service", "stop", name, timeout_s=120)
