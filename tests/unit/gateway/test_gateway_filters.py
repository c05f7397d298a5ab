import pytest

from covey.errors import InvalidArgument, NotFound
from gateway.docker_api.filters import (
    begins,
    check_values,
    contains,
    find,
    labelled,
    may_prune,
    one_of,
    parse_filters,
)


@pytest.mark.parametrize("text", ['{"name":{"web":true,"db":true}}', '{"name":["web","db"]}'])
def test_both_forms_of_filters_mean_the_same(text: str) -> None:
    assert parse_filters(text, ("name",)) == {"name": ["web", "db"]}


def test_no_filters() -> None:
    assert parse_filters("", ()) == parse_filters("{}", ()) == parse_filters('{"name":{}}', ("name",)) == {}


@pytest.mark.parametrize("text", ['{"colour":["red"]}', "[]", "{", '{"name":"web"}'])
def test_filters_that_cannot_be_read_are_refused(text: str) -> None:
    with pytest.raises(InvalidArgument, match="invalid filter"):
        parse_filters(text, ("name",))


def test_a_value_that_no_object_has_is_refused() -> None:
    check_values({"role": ["worker"]}, "role", ("manager", "worker"))
    with pytest.raises(InvalidArgument, match="invalid filter 'role=boss'; use manager, worker"):
        check_values({"role": ["boss"]}, "role", ("manager", "worker"))


def test_names_match_by_their_beginning_and_those_of_networks_anywhere() -> None:
    assert begins({"name": ["x", "we"]}, "name", "web")
    assert not begins({"name": ["eb"]}, "name", "web")
    assert contains({"name": ["eb"]}, "name", "web")
    assert not contains({"name": ["^eb$"]}, "name", "web")
    assert contains({"name": ["^web$"]}, "name", "web")
    assert contains({"name": ["*w"]}, "name", "a*web"), "no regular expression, so it is taken as it is"
    assert one_of({"mode": ["global"]}, "mode", "global")
    assert not one_of({"mode": ["global"]}, "mode", "global-job")


def test_without_a_filter_all_match() -> None:
    assert begins({}, "name", "x")
    assert contains({}, "name", "x")
    assert one_of({}, "name", "x")
    assert labelled({}, "label", {})


@pytest.mark.parametrize(
    ("wanted", "matches"),
    [(["a"], True), (["a=1"], True), (["a=2"], False), (["a", "b"], False), (["a="], False), (["e="], True)],
)
def test_all_labels_must_be_there(wanted: list[str], matches: bool) -> None:
    assert labelled({"label": wanted}, "label", {"a": "1", "e": ""}) is matches


def test_an_object_is_found_by_id_then_name_then_beginning_of_the_id() -> None:
    items = {"abc1": "x", "abc2": "abc1", "abd3": "abd", "abd4": "y"}
    assert find("service", items, str, "abc1") == "x"
    assert find("service", items, str, "abd") == "abd"
    assert find("service", items, str, "abc2") == "abc1"
    assert find("service", items, str, "abd4") == "y"
    with pytest.raises(InvalidArgument, match=r"service ab is ambiguous \(4 matches found\)"):
        find("service", items, str, "ab")
    for missing in ("z", ""):
        with pytest.raises(NotFound, match=f"service {missing} not found"):
            find("service", items, str, missing)


def test_a_prune_spares_what_has_any_of_the_excluded_labels() -> None:
    filters = {"label": ["a", "b"], "label!": ["s=1", "s=2"]}
    verdicts = [may_prune(filters, {"a": "", "b": "", "s": value}) for value in "123"]
    assert verdicts == [False, False, True]
    assert not may_prune(filters, {"a": ""})
