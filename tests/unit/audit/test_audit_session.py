"""Audits on the session between an agent and the managers: who is asked, who answers, and what is kept of it."""

from random import Random

from agent.session.events import (
    AuditFinished,
    MessageReceived,
    RunAudit,
    SelfAudited,
    SendToManager,
    StreamOpened,
)
from agent.session.manager_session import ManagerSession
from agent.session.messages import AuditAnswer, AuditQuestion, SessionStarted
from covey.model.diagnosis.audit import AuditReport
from covey.model.objects import AuditCount, AuditSummary, ClusterVersion, NodeDescription
from covey.statemachine import Tick

ME = NodeDescription(hostname="host1")
QUESTION = AuditQuestion("a1", repair=True)
ANSWER = AuditAnswer("a1", AuditReport(compared=3))
SUMMARY = AuditSummary(at_ns=5, compared=3, counts=(AuditCount("FDB", 1),))


def session(*, opened: bool = True) -> ManagerSession:
    made = ManagerSession(ME, ("m1:2377",), Random(1))
    made.step(Tick(0))
    if opened:
        made.step(StreamOpened(made.number))
        made.step(MessageReceived(made.number, SessionStarted("s1", 1000, ClusterVersion(1, 10))))
    return made


def test_a_request_starts_an_audit_and_its_result_is_sent_to_the_manager() -> None:
    asked = session()
    assert asked.step(MessageReceived(asked.number, QUESTION)) == (RunAudit(QUESTION),)
    assert asked.step(AuditFinished(ANSWER)) == (SendToManager(asked.number, ANSWER),)


def test_a_question_before_the_session_has_started_ends_it() -> None:
    asked = session(opened=False)
    asked.step(StreamOpened(asked.number))
    effects = asked.step(MessageReceived(asked.number, QUESTION))
    assert not any(isinstance(each, RunAudit) for each in effects)


def test_an_answer_without_a_session_goes_nowhere() -> None:
    assert session(opened=False).step(AuditFinished(ANSWER)) == ()


def test_what_the_node_found_by_itself_is_part_of_its_description() -> None:
    told = session()
    (effect,) = told.step(SelfAudited(SUMMARY))
    assert effect == SendToManager(told.number, told.description)
    assert told.description.audit == SUMMARY
    assert told.description.hostname == "host1"

    away = session(opened=False)
    assert away.step(SelfAudited(SUMMARY)) == ()
    assert away.description.audit == SUMMARY, "it is told when the node registers"
