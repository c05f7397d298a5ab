"""What a node reports of its proxy's counters."""

from agent.proxy.answer_counter import AnswerCounter
from covey.usage_metrics import ServiceTraffic
from covey.v1.route_traffic_pb2 import RouteTraffic


def route(host: str, requests: int, errors: int, service: str = "web") -> RouteTraffic:
    return RouteTraffic(host=host, service_name=service, requests=requests, server_errors=errors)


def test_each_answer_is_reported_once_for_its_service() -> None:
    counter, idle = AnswerCounter(), route("c", 7, 7, "idle")
    assert counter.count([route("a", 900, 800), idle]) == (), "their age is unknown"
    assert counter.count([route("a", 910, 801), route("b", 5, 2), idle]) == (ServiceTraffic("web", 15, 3),)
    assert counter.count([route("a", 910, 802), route("b", 5, 2)]) == (ServiceTraffic("web", 0, 1),)
    assert counter.count([route("a", 4, 0)]) == (ServiceTraffic("web", 4, 0),), "a new proxy counts from 0"


def test_refusals_and_times_are_reported_also_when_their_sum_wraps_around() -> None:
    def reading(refused: int, answers: int, ms: int) -> list[RouteTraffic]:
        return [
            RouteTraffic(
                service_name="web", requests=answers, refused=refused, answers=answers, answers_ms=ms
            )
        ]

    counter = AnswerCounter()
    counter.count(reading(5, 100, 2**32 - 10))
    assert counter.count(reading(9, 100, 2**32 - 10)) == (ServiceTraffic("web", refused=4),)
    assert counter.count(reading(9, 102, 30)) == (ServiceTraffic("web", 2, answers=2, answers_ms=40),)
    assert counter.count(reading(0, 1, 7)) == (ServiceTraffic("web", 1, answers=1, answers_ms=7),)
