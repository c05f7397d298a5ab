"""A key that looks like an allow list, a login or a backup is named once wherever it has no effect."""

import pytest

from tests.support.stacks.stack_files import load, refusals, web_with_volumes

KEYS = "x-allow-from x-route-login x-allow x-allowed-ips x-login x-basic-auth x-alow-from x-ip_whitelist"
KEYS += " x-allow-only x-allowed-networks x-only-from x-deny-from x-ip-filter x-route-users x-password"
KEYS += " x-backup x-backups x-backup-database x-backup-command x-standby x-data-wait x-volume-sharing"
PLACES = (
    "services: {db: {image: a, volumes: [data:/data]}}\nvolumes: {data: {KEY: a}}",
    "KEY: a\n" + web_with_volumes(""),
    "x-unused: &unused {KEY: a}\n" + web_with_volumes(""),
    "x-port: &port {target: 80, KEY: a}\n" + web_with_volumes("ports: [*port]"),
    "x-list: &list 192.0.2.1\nKEY: *list\n" + web_with_volumes("x-allow-from: *list"),
    web_with_volumes("ports: [{target: 80, KEY: a}]"),
    web_with_volumes("deploy: {KEY: a}"),
    web_with_volumes("deploy: {labels: {KEY: a}}"),
    web_with_volumes("labels: [KEY=a]"),
    web_with_volumes("environment: {KEY: a}"),
    web_with_volumes("x-other: [{KEY: a}]"),
    web_with_volumes("networks: {default: {KEY: a}}"),
    web_with_volumes("") + "networks: {default: {KEY: a}}",
)


def named_keys(file: str) -> list[str]:
    loaded = load(file)
    said = (*map(str, loaded.warnings), *refusals(loaded))
    return [each.split(": ")[1].rpartition(".")[2] for each in said if "has no effect" in each]


@pytest.mark.parametrize("place", PLACES)
def test_each_such_key_is_named_in_each_place(place: str) -> None:
    for key in KEYS.split():
        assert named_keys(place.replace("KEY", key)) == [key]


@pytest.mark.parametrize(
    ("file", "key"),
    [
        (web_with_volumes("x-basic-auth: a"), "x-basic-auth"),
        (web_with_volumes("x-covey: {allow_from: a}"), "allow_from"),
        (web_with_volumes("deploy: {labels: {covey.login: a}}"), "login"),
        (web_with_volumes("") + "networks: {default: {labels: [covey.allow-from=a]}}", "allow-from"),
        ("x-a: &a {x-allow-from: 192.0.2.1}\n" + web_with_volumes("<<: *a, deploy: *a"), "x-allow-from"),
    ],
)
def test_other_forms_are_named(file: str, key: str) -> None:
    assert named_keys(file) == [key]


@pytest.mark.parametrize(
    "file",
    [
        web_with_volumes("x-allow-from: 192.0.2.1, deploy: {labels: {covey.route-login: staff}}"),
        "x-allow-from: &office [192.0.2.1]\n" + web_with_volumes("x-allow-from: *office"),
        "x-allow-from: {office: &office 192.0.2.1}\n" + web_with_volumes("x-allow-from: [*office]"),
        "x-a: &a 192.0.2.1\nx-defaults: &defaults {x-allow-from: *a}\n" + web_with_volumes("<<: *defaults"),
        "x-login: &login {USER: ada}\n" + web_with_volumes("environment: {<<: *login, ALLOW_FROM: a}"),
        "x-backup: &often '@daily keep-last=1'\n"
        + web_with_volumes("x-backup: *often, x-backup-command: dump"),
        "x-logging: {driver: none}\nx-author: ada\n" + web_with_volumes("x-logging: a"),
        "services: {x-login: {image: a}, b: {image: b, depends_on: {x-login: {condition: service_started}}}}",
    ],
)
def test_what_counts_or_is_used_through_an_alias_is_not_named(file: str) -> None:
    assert named_keys(file) == []
