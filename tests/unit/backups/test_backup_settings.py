"""What people write: the settings of backups, the destination's secret, and the names of backups."""

from datetime import UTC, datetime, timedelta
from random import Random
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from msgspec.structs import replace

from cli.spec.apply_options import update_spec
from covey.backups.destination import read_destination, sftp_server, with_password
from covey.backups.retention import expired
from covey.backups.selection import choose_backups, choose_removals
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.backups import Backup, SeriesEntry, command_argv, policy_text
from covey.model.objects import BackupSource, StoredFile
from covey.model.one_offs import like
from covey.model.specs import (
    ContainerSpec,
    FileReference,
    Mount,
    Retention,
    ServiceSpec,
    StoredFileSpec,
    TaskSpec,
)
from covey.model.states import MountKind, ServiceModeKind
from covey.parse.backup import backup_policy
from covey.validation.validate import check_service, doubts_about
from manager.backups.destination import set_destination
from manager.control.files.changes import create_file, remove_file, update_file
from manager.control.files.references import with_files
from manager.store.draft import Draft
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts

BARE = ServiceSpec("db", task=TaskSpec(ContainerSpec(image="db:1")))
DB = with_mounts(BARE, mount("data"))
S3 = "RESTIC_REPOSITORY=s3:https://s3.example.com/b\nRESTIC_PASSWORD=hunter2\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=k3y\n"


def test_flags_and_labels_set_and_remove_backups() -> None:
    text = "30 2 * * * zone=Europe/Berlin keep-daily=7 keep-weekly=4 time-limit=2h data=external"
    spec = update_spec(DB, {"backup": text, "backup_command": " pg_dumpall "})
    assert spec.backup is not None
    assert (policy_text(spec.backup), spec.backup_command) == (text, "pg_dumpall")
    labelled = update_spec(
        DB, {"label_add": [("covey.backup", text), ("covey.backup-command", "pg_dumpall")]}
    )
    assert replace(labelled, labels={}) == spec
    assert update_spec(spec, {"backup": "None", "backup_command": "none"}) == replace(DB, no_backup=True)
    assert update_spec(replace(spec, no_backup=True), {"backup": "default", "backup_command": "none"}) == DB
    assert like(spec, mounts=True) == like(DB, mounts=True)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "has no schedule"),
        ("keep-daily=7", "has no schedule"),
        ("@daily keep-dayly=7", "'keep-dayly' is not a backup setting"),
        ("@daily overlap=wait", "'overlap' is not a backup setting"),
        ("@daily keep-daily=0", "not a number of backups"),
        ("@daily keep-daily=7,keep-weekly=4", "followed by a space"),
        ("@daily keep-daily=7 keep-daily=8", "twice"),
        ("@daily data=nfs", "write data=external"),
        ("@daily time-limit=5", "not a time limit"),
        ("61 * * * *", "61"),
        ("@daily zone=Mars/Olympus", "Mars/Olympus"),
    ],
)
def test_bad_settings_are_refused(text: str, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said):
        check_service(replace(DB, backup=backup_policy(text)))


def test_what_is_left_out_is_named_and_nothing_to_save_is_refused() -> None:
    others = (
        Mount(MountKind.BIND, "/srv", "/b"),
        Mount(MountKind.VOLUME, "", "/a"),
        mount("ro", read_only=True),
    )
    spec = replace(with_mounts(BARE, *others), backup=backup_policy("@daily keep-last=1"))
    with pytest.raises(InvalidArgument, match=r"nothing to save.*/b is a bind mount"):
        check_service(spec)
    check_service(dumped := replace(spec, backup_command="dump"))
    assert doubts_about(dumped) == []
    with pytest.raises(InvalidArgument, match="needs a task that keeps running"):
        check_service(replace(dumped, mode=replace(spec.mode, kind=ServiceModeKind.GLOBAL_JOB)))
    advice = (
        "to back up a folder, copy it into a volume, and mount that: covey volume copy-folder /srv VOLUME"
    )
    assert doubts_about(with_mounts(spec, mount("data"), *others)) == [
        (
            "backup",
            f"not saved: /b is a bind mount; /a is an anonymous volume; /mnt/ro is read-only; {advice}",
        )
    ]


def test_only_plain_words_run_without_a_shell() -> None:
    assert command_argv("pg_dumpall  -U postgres") == ("pg_dumpall", "-U", "postgres")
    for text in ("A=b dump", "dump $DB", "a && b", "dump *", "dump ~", "dump 'a b'"):
        assert command_argv(text) == ("/bin/sh", "-c", text)


def test_a_secret_may_be_written_as_for_a_shell_or_on_windows() -> None:
    lines = (f'export {name} = "{value}" ' for name, _, value in (line.partition("=") for line in S3.split()))
    data = ("\ufeff# ours\r\n\r\n" + "\r\n".join(lines)).encode()
    assert read_destination(data) == read_destination(S3.encode())
    for password in ('it\'s \\1 "$new"', "'quoted'"):
        assert read_destination(with_password(data, password)) == replace(
            read_destination(data), password=password
        )


def test_logins_and_keys_are_read_and_never_shown() -> None:
    rest = read_destination(
        b"RESTIC_REPOSITORY=rest:https://h/a/\nRESTIC_PASSWORD=hunter2\nRESTIC_REST_USERNAME=u\nRESTIC_REST_PASSWORD=p@/s"
    )
    assert (rest.address, rest.shown) == ("rest:https://u:p%40%2Fs@h/a", "rest:https://h/a")
    assert rest.redacted(f"Head {rest.address}: hunter2") == "Head rest:https://h/a: ***"
    assert repr(rest) == "Repository('rest:https://h/a')"
    key = "-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA\n-----END OPENSSH PRIVATE KEY-----\n"
    sftp = read_destination(
        f"RESTIC_REPOSITORY=sftp://u@h:2222//b\n{key}RESTIC_PASSWORD=p\nSSH_KNOWN_HOSTS=h a b".encode()
    )
    assert (sftp.ssh_key, sftp.known_hosts, sftp_server(sftp.address)) == (key, "h a b\n", ("u", "h", "2222"))


@pytest.mark.parametrize(
    ("data", "said"),
    [
        ("hunter2", "line 1 is not NAME=VALUE"),
        (S3 + "RESTIC_PASSWORD_COMMAND=hunter2", "line 5 is not"),
        (S3 + "RESTIC_PASSWORD=hunter2", "twice"),
        (S3.replace("hunter2", ""), "no RESTIC_PASSWORD"),
        (S3.replace("k3y", ""), "no AWS_SECRET_ACCESS_KEY"),
        (S3.replace(".com/b", ".com"), "not a supported address"),
        (S3.replace("s3:https://s3.example.com/b", "rclone:hunter2"), "not a supported address"),
        (S3.replace("s3:https://s3.example.com/b", "rest:https://u:hunter2/x@h"), "login"),
        (S3.replace("s3:https://s3.example.com/b", "sftp:u@h:/b"), "no SSH_KNOWN_HOSTS"),
        ("\0hunter2", "not text"),
    ],
)
def test_a_bad_secret_is_refused_without_quoting_it(data: str, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said) as refusal:
        read_destination(data.encode())
    assert "hunter2" not in str(refusal.value)


def test_the_destinations_secret_is_not_removed_not_changed_unchecked_and_given_to_no_task() -> None:
    draft, rng = Draft(DataCluster().tables), Random(1)
    secret = create_file(draft, StoredFileSpec(name="backups"), S3.encode(), rng, 0)
    set_destination(draft, secret, read_destination(S3.encode()))
    with pytest.raises(FailedPrecondition, match="covey backup destination --rm"):
        remove_file(draft, secret.id)
    container = replace(BARE.task.container, secrets=(FileReference(secret.id, target="a"),))
    with pytest.raises(FailedPrecondition, match="no node may get"):
        with_files(draft, replace(BARE, task=TaskSpec(container)))
    version = (draft.get(StoredFile, secret.id) or secret).meta.version
    with pytest.raises(FailedPrecondition, match="has to be checked"):  # as a deploy of a stack would
        update_file(draft, secret.id, version, secret.spec, with_password(S3.encode(), "new"), rng, 0)


def kept(times: list[datetime], zone: Any = UTC, newest: int = -1, **keep: int) -> list[str]:
    backups = [Backup(f"{each:%m-%d %H}", int(each.timestamp()) * 10**9) for each in times]
    gone = expired(backups, Retention(**keep), zone, backups[newest].id)
    return [each.id for each in backups if each not in gone]


def test_retention_keeps_the_last_backup_of_each_period_that_has_one() -> None:
    times = [datetime(2030, 1, 1, 11, tzinfo=UTC) + timedelta(hours=12 * each) for each in range(40)]
    assert len(kept(times)) == 40
    assert kept(times, last=2) == ["01-20 11", "01-20 23"]
    assert kept(times, daily=2, weekly=3) == ["01-06 23", "01-13 23", "01-19 23", "01-20 23"]
    assert kept(times, ZoneInfo("Europe/Berlin"), daily=2) == ["01-20 11", "01-20 23"]
    assert kept([times[0], times[-1]], daily=2) == ["01-01 11", "01-20 23"]
    assert kept(times, newest=0, last=1) == ["01-01 11", "01-20 23"], "the clock was set back"


def entry(place: str, volume: str, lineage: str, *ids: str) -> SeriesEntry:
    source = BackupSource("db", place, volume, lineage)
    return SeriesEntry(f"db.{place}.{volume or 'dump'}.{lineage}", source, "w1", tuple(map(Backup, ids)))


def test_a_name_is_restored_only_if_it_means_one_series_for_each_volume() -> None:
    data, logs = entry("1", "data", "a", "11111111", "22222222"), entry("1", "logs", "b", "33333333")
    assert [each.backup.id for each in choose_backups([data, logs, entry("1", "data", "c")], ["db"])] == [
        "22222222",
        "33333333",
    ]
    for other in (
        entry("1", "data", "c", "44444444"),
        entry("2", "data", "c", "44444444"),
        entry("1", "", "a", "44444444"),
    ):
        with pytest.raises(FailedPrecondition, match=f"(?s)several series.*{other.name}"):
            choose_backups([data, other], ["db"])
        assert choose_backups([data, other], [f"{data.name}:11111111"]) == [(data, data.backups[0])]
    for name in ("web", f"{data.name}:", f"{data.name}:1"):
        with pytest.raises(NotFound):
            choose_backups([data], [name])


def test_only_a_series_named_in_full_is_removed() -> None:
    data = entry("1", "data", "a", "11111111")
    assert choose_removals([data], [f"{data.name}:11111111"]) == [(data, ["11111111"])]
    with pytest.raises(InvalidArgument, match=data.name):
        choose_removals([data], ["db"])
    with pytest.raises(NotFound):
        choose_removals([data], [f"{data.name}:"])
