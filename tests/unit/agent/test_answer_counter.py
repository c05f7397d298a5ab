"""What a node reports of its proxy's counters."""

from agent.proxy.answer_counter import AnswerCounter
from covey.model.updates.error_limits import RouteAnswers
from covey.v1.route_traffic_pb2 import RouteTraffic


def route(host: str, requests: int, errors: int, service: str = "web") -> RouteTraffic:
    return RouteTraffic(host=host, service_name=service, requests=requests, server_errors=errors)


def test_each_answer_is_reported_once_for_its_service() -> None:
    counter, idle = AnswerCounter(), route("c", 7, 7, "idle")
    assert counter.count([route("a", 900, 800), idle]) == (), "their age is unknown"
    assert counter.count([route("a", 910, 801), route("b", 5, 2), idle]) == (RouteAnswers("web", 15, 3),)
    assert counter.count([route("a", 910, 802), route("b", 5, 2)]) == (RouteAnswers("web", 0, 1),)
    assert counter.count([route("a", 4, 0)]) == (RouteAnswers("web", 4, 0),), "a new proxy counts from 0"
