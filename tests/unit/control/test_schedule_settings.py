"""How people write schedules, and what is refused."""

import pytest
from msgspec.structs import replace

from cli.spec.apply_options import update_spec
from covey.docker_json.parse.services import updated_service
from covey.docker_json.services import service_spec
from covey.errors import InvalidArgument
from covey.model.specs import ContainerSpec, Schedule, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import Overlap, ServiceModeKind
from covey.parse.schedule import schedule
from covey.validation.validate import check_service, doubts_about
from manager.control.stacks.kept_settings import with_kept_settings

JOB = ServiceSpec(
    "job", task=TaskSpec(ContainerSpec(image="job:1")), mode=ServiceMode(ServiceModeKind.REPLICATED_JOB)
)


@pytest.mark.parametrize(
    ("text", "wanted"),
    [
        ("30  2\t* * * \r\n", Schedule("30 2 * * *")),
        ("CRON_TZ=Europe/Berlin 0 30 2 ? * MON-FRI", Schedule("0 30 2 ? * MON-FRI", "Europe/Berlin")),
        ("@daily zone=UTC overlap=Replace", Schedule("@daily", "UTC", Overlap.REPLACE)),
        ("@Daily zone=utc", Schedule("@daily", "UTC")),
        ("@HOURLY zone=europe/berlin", Schedule("@hourly", "Europe/Berlin")),
        ("0,30 0 29 2 *", Schedule("0,30 0 29 2 *")),
    ],
)
def test_valid_schedules(text: str, wanted: Schedule) -> None:
    assert schedule(text) == wanted
    check_service(replace(JOB, schedule=wanted))


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "has no schedule"),
        ("0 0 30 2 *", "that day does not exist in any of its months"),
        ("0 0 31 2,4 *", "that day does not exist in any of its months"),
        ("61 * * * *", "bad minute"),
        ("* * *", "write minute, hour, day, month and weekday"),
        ("@every 5m", "or @hourly"),
        ("@reboot", "'@reboot' is not known"),
        ("*/0 * * * *", "bad minute"),
        ("\u00b2 * * * *", "cannot be used"),
        ("@daily zone=Europe/Berln", "the time zone 'Europe/Berln' is not known; use a name such as"),
        ("@daily zone=Europe", "is not known"),
        ("@daily zone=localtime", "is not known"),
        ("@daily zone=A/../../../etc/passwd", "is not known"),
        ("@daily overlap=allow", "one run at a time; use skip, wait or replace"),
        ("@daily timezone=UTC", "valid settings: zone and overlap"),
        (",".join("1" * 300) + " * * * *", "use ranges and steps"),
    ],
)
def test_bad_schedules_are_refused_with_the_remedy(text: str, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said):
        check_service(replace(JOB, schedule=schedule(text)))


def test_only_jobs_have_schedules() -> None:
    with pytest.raises(InvalidArgument, match="use mode replicated-job or global-job"):
        check_service(replace(JOB, mode=ServiceMode(), schedule=Schedule("@daily")))


def test_flags_labels_and_deploys_leave_a_schedule_suspended() -> None:
    suspended, wanted = (
        replace(JOB, schedule=Schedule("@daily", suspended=True)),
        Schedule("@hourly", suspended=True),
    )
    labelled = replace(service_spec(suspended), Labels={"covey.schedule": "@hourly"})
    assert updated_service(suspended, labelled, {}).schedule == wanted
    assert updated_service(suspended, service_spec(suspended), {}) == suspended
    assert update_spec(suspended, {"schedule": "@hourly"}).schedule == wanted
    assert with_kept_settings(replace(JOB, schedule=Schedule("@hourly")), suspended).schedule == wanted


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("*/90 * * * *", "not every 90 minutes"),
        ("0 */36 * * *", "not every 36 hours"),
        ("5,0-59/120 * * * * *", "not every 120 seconds"),
        ("0 0 */45 * *", "not every 45 days"),
        ("*/60 */24 * */12 *", ""),
        ("@daily", ""),
    ],
)
def test_a_step_beyond_its_field_is_taken_with_a_warning(text: str, said: str) -> None:
    spec = replace(JOB, schedule=schedule(text))
    check_service(spec)
    assert [said in doubt for _, doubt in doubts_about(spec)] == [True] * bool(said)


def test_flags_and_labels_set_and_remove_a_time_limit() -> None:
    limited = update_spec(JOB, {"time_limit": "1m30s"})
    assert limited.time_limit_ns == 90 * 10**9
    assert update_spec(limited, {"time_limit": "None"}) == update_spec(limited, {"time_limit": "0"}) == JOB
    assert updated_service(limited, service_spec(limited), {}) == limited
    labelled = updated_service(JOB, replace(service_spec(JOB), Labels={"covey.time-limit": "90s"}), {})
    assert labelled.time_limit_ns == limited.time_limit_ns
    assert updated_service(labelled, service_spec(JOB), {}) == JOB
    with pytest.raises(InvalidArgument, match="'90' is not a time limit: write a number and a unit"):
        update_spec(JOB, {"time_limit": "90"})
    with pytest.raises(InvalidArgument, match=r"time-limit: '1m30s' is only for jobs"):
        check_service(replace(limited, mode=ServiceMode()))
