"""Risks are refused unless somebody accepts them, or the cluster only warns."""

import re

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.objects import Cluster
from covey.model.risks import ACCEPT_RISK_LABEL, is_risk_code
from covey.model.specs import ClusterSpec, UpdateConfig
from covey.model.states import FailureAction, NodeState, TaskState
from manager.control.clusters import update_cluster
from manager.control.nodes import remove_node
from manager.data_check.check import judge
from manager.store.draft import Draft
from tests.support.planners.data_changes import OTHER, kinds, mounting, service, started, updated, volume
from tests.support.planners.data_cluster import DataCluster
from tests.support.planners.scenario import spec_with


def refusal(cluster: DataCluster, change, **options) -> str:
    index = cluster.tables.index
    with pytest.raises(
        FailedPrecondition, match=r"\nThis change is risky.*--accept-risk.*repeating it is safe"
    ) as e:
        updated(cluster, change, accepted=False, **options)
    assert cluster.tables.index == index
    return re.findall(r"Covey-Accept-Risk=(\w+)", str(e.value))[0]


def labelled(code: str, name: str):
    return lambda spec: mounting(volume(name))(replace(spec, labels={ACCEPT_RISK_LABEL: code}))


@pytest.mark.parametrize("setting", [None, True])
def test_a_code_accepts_exactly_its_risks(setting: bool | None) -> None:
    cluster = started(service(), DataCluster(ClusterSpec(refuse_risky_changes=setting)))
    code = refusal(cluster, mounting(volume("new")))
    assert is_risk_code(code)
    assert refusal(cluster, mounting(volume("other")), code=code) != code
    assert updated(cluster, mounting(volume("new")), accepted=False, code=code) == [OTHER]
    refusal(cluster, mounting(volume()), code=code)


def test_a_forgotten_label_accepts_nothing_later() -> None:
    cluster = started(service())
    code = refusal(cluster, mounting(volume("new")))
    assert updated(cluster, labelled(code, "new"), accepted=False) == [OTHER]
    refusal(cluster, labelled(code, "third"))


def test_a_plan_has_the_texts_and_the_code_of_the_refusal() -> None:
    cluster = started(service())
    remove_node(draft := Draft(cluster.tables), "a", force=True)
    (text, last), code = judge(draft, accepted=False, plan=True)
    assert ("service db has its data in volume data on node a" in text, code in last) == (True, True)
    with pytest.raises(FailedPrecondition, match=f"(?s){re.escape(text)}.*={code}"):
        judge(draft, accepted=False)
    assert judge(draft, accepted=False, code=code) == ([text], "")


def test_warn_is_stored_and_outlasts_other_settings() -> None:
    cluster = started(service())
    for setting in (False, None):
        (present,) = cluster.tables.all(Cluster)
        spec = replace(present.spec, refuse_risky_changes=setting)
        cluster.write(lambda draft, e=present, spec=spec: update_cluster(draft, e.meta.version, spec))
    assert updated(cluster, mounting(volume("new")), accepted=False) == [OTHER]


def test_the_flag_accepts_the_loss_that_an_empty_start_has_caused() -> None:
    cluster = started(service())
    cluster.set_node("a", NodeState.DOWN)
    cluster.wait(20)
    cluster.start_empty("svc-db")
    cluster.wait(20)
    for accepted in (False, True):
        assert kinds(cluster, lambda: cluster.write(lambda _: None), accepted=accepted, named=["db"]) == []
        assert bool(cluster.binding().replaced_id) != accepted


@pytest.mark.parametrize("writes", [False, True])
def test_an_automatic_rollback_leaves_out_what_the_check_would_report(writes: bool) -> None:
    cluster = started(service(update=UpdateConfig(failure_action=FailureAction.ROLLBACK)))
    first = cluster.revision("svc-db")
    failing = TaskState.RUNNING if writes else TaskState.PREPARING

    def fails(task):
        is_new = cluster.tables.get(type(first), task.revision_id).spec != first.spec
        end = TaskState.FAILED if writes else TaskState.REJECTED
        return end if is_new and task.status.state is failing else None

    cluster.fails = fails
    updated(cluster, lambda spec: mounting(volume("new"))(spec_with(spec, ["image=bad"])))
    assert (cluster.revision("svc-db").spec == first.spec) != writes
    assert ("at /data at risk" in cluster.service("svc-db").update_status.message) == writes
