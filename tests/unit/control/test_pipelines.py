"""What a pipeline may ask for within the methods that are open to it, and what it is shown."""

import re
from contextlib import suppress
from typing import Any

import pytest

from covey.errors import Conflict, NotFound, PermissionDenied, Refused
from covey.model.objects import ClusterImage, Service, StoredFile
from covey.model.specs import (
    Canary,
    ContainerSpec,
    Device,
    DnsConfig,
    Mount,
    NetworkAttachmentSpec,
    ServiceSpec,
    StoredFileSpec,
    TaskSpec,
)
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import FileKind, MountKind
from covey.v1 import cluster_images_pb2 as images
from covey.v1 import control_pb2 as pb
from covey.v1.logs_pb2 import ReadLogsRequest
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.method import Role
from covey.wire.services import all_methods
from manager.api.pipelines.calls import check_request, check_stream, narrowed
from manager.api.pipelines.stack_scope import StackScope
from manager.control import services
from manager.store.draft import Draft
from manager.store.view import BY_NAME
from tests.support.planners.planner_cluster import PlannerCluster

DIGEST = "sha256:" + "a" * 64


class Stacks(PlannerCluster):
    def put(
        self,
        name: str,
        image: str,
        stack: str = "shop",
        task: Any = None,
        canary: Canary | None = None,
        **container: Any,
    ) -> Service:
        tasks = TaskSpec(container=ContainerSpec(image=image, **container), **task or {})
        spec = ServiceSpec(name, {NAMESPACE_LABEL: stack}, tasks, canary=canary)

        def change(draft: Draft) -> None:
            if found := draft.find(Service, BY_NAME, name):
                services.update_service(draft, found[0].id, found[0].meta.version, spec, self.rng)
            else:
                services.create_service(draft, spec, self.rng)

        self.write(change)
        return self.tables.find(Service, BY_NAME, name)[0]

    @property
    def scope(self) -> StackScope:
        return StackScope(self.tables, "shop")

    def ask(self, kind: Any, service: Service, **fields: Any) -> None:
        check_request(
            self.scope, kind(**{"service_id": service.id, "version": service.meta.version} | fields)
        )


def test_each_open_method_has_rules() -> None:
    scope = Stacks().scope
    for method in (each for each in all_methods() if Role.PIPELINE in each.roles):
        with suppress(Refused):  # without a rule, it is a `Bug`
            check_request(scope, method.request())
        with suppress(Refused):
            assert method.name != "FinishImageLoad" or narrowed(scope, method.response()) == method.response()
            narrowed(scope, method.response())


def test_a_pipeline_gets_no_shortcuts_in_lists_of_images() -> None:
    request = images.ListClusterImagesRequest(tags=["bank/web"], ids_only=True, keys=["aa"], brief=True)
    check_request(Stacks().scope, request)
    assert request == images.ListClusterImagesRequest()


def test_what_is_outside_the_stack_does_not_exist() -> None:
    cluster = Stacks()
    cluster.put("web", "shop/web")
    id = cluster.put("web", "bank/web", "bank").id
    cluster.write(lambda draft: draft.put(ClusterImage(id=DIGEST, names=("bank/web:latest",))))
    cluster.write(
        lambda draft: draft.put(StoredFile(id="f", spec=StoredFileSpec(name="f", kind=FileKind.CONFIG)))
    )
    kinds = {each.request for each in all_methods() if Role.PIPELINE in each.roles} - {pb.ListTasksRequest}
    values = {"service_id": id, "service": "web", "target": id[:9], "file": "f", "image_digest": DIGEST}
    requests = [
        kind(**{name: values[name]})
        for kind in kinds
        for name in kind.DESCRIPTOR.fields_by_name
        if name in values
    ]
    assert len(requests) == 11
    requests += [
        images.TagImageRequest(image="bank/web", name="shop/x"),
        images.ListClusterImagesRequest(image="aa"),
    ]
    for request in (*requests, NodeCallRequest(read_usage={"task_ids": ["other"]})):
        with pytest.raises(NotFound, match="is for stack shop"):
            check_request(cluster.scope, request)
    with pytest.raises(NotFound):
        check_stream(cluster.scope, ReadLogsRequest(service_id=id))
    for response in (
        pb.ListTasksResponse(tasks=[{"service_id": id}]),
        pb.ListFilesResponse(files=[{"id": "f"}]),
        pb.GetNetworkResponse(endpoints=[{"service_id": id}]),
        pb.InspectNetworkResponse(services=[{"service_id": id}], nodes=[{"node_id": "n"}]),
        pb.GetClusterResponse(cluster={"client_certificates": [{"name": "anna"}]}),
        pb.ListNodesResponse(nodes=[{"status": {"address": "192.0.2.1"}}]),
        images.ListClusterImagesResponse(image={"image": {"id": DIGEST}}),
    ):
        assert not re.search(r'"\w', str(narrowed(cluster.scope, response)))


@pytest.mark.parametrize(
    "access",
    [
        {"privileged": True},
        {"pid_mode": "host"},
        {"ipc_mode": "host"},
        {"devices": (Device(source="/dev/fuse"),)},
        {"capability_add": ("NET_ADMIN",)},
        {"seccomp_unconfined": True},
        {"apparmor_profile": "unconfined"},
        {"task": {"networks": (NetworkAttachmentSpec("host"),)}},
        {"mounts": (Mount(source="/srv/pages", target="/a", read_only=True),)},
        {"mounts": (Mount(source="/etc/localtime", target="/a"),)},
        {
            "mounts": (
                Mount(
                    MountKind.VOLUME, "v", "/a", volume_options={"type": "nfs", "o": "bind", "device": "/"}
                ),
            )
        },
    ],
)
def test_access_to_the_node_is_checked_at_each_call(access: dict[str, Any]) -> None:
    cluster = Stacks()
    mounts = Mount(source="/etc/localtime", target="/a", read_only=True), Mount(MountKind.VOLUME, "v", "/b")
    service = cluster.put("web", "shop/web", mounts=mounts, capability_add=("CAP_CHOWN",))
    cluster.ask(pb.UpdateServiceImageRequest, service, image="shop/web:2")
    service = cluster.put("web", "shop/web", **access)
    for kind in (pb.UpdateServiceImageRequest, pb.PromoteServiceRequest, pb.RollBackServiceRequest):
        with pytest.raises(PermissionDenied, match="has access to its node"):
            cluster.ask(kind, service)
    assert cluster.scope.why_not_loadable("shop/web:2")
    with pytest.raises(PermissionDenied, match="more than its image"):
        cluster.ask(pb.RollBackServiceRequest, cluster.put("web", "shop/web"))


def test_the_names_that_it_loads_and_uses() -> None:
    cluster = Stacks()
    cluster.write(lambda draft: draft.put(ClusterImage(id=DIGEST, names=("site:1", "both:1", "spare:1"))))
    service, *_ = (cluster.put(name, f"{name}:1") for name in ("site", "both", "redis"))
    cluster.put("b", "docker.io/library/both:7", "bank")
    cluster.put("c", "shop/lent", "")
    loaded, used = set[str](), set[str]()
    for name in ("site:2", "shop/new", "both:2", "redis:1", "spare:1", "alpine", "shop/lent:2", "shopping/x"):
        with suppress(PermissionDenied):
            check_request(cluster.scope, images.FinishImageLoadRequest(names=["shop/a", name]))
            loaded.add(name)
        with suppress(PermissionDenied):
            cluster.ask(pb.UpdateServiceImageRequest, service, image=name)
            used.add(name)
    assert (loaded, used - loaded) == ({"site:2", "shop/new"}, {"both:2", "redis:1"})


def test_it_decides_only_about_images() -> None:
    cluster = Stacks()
    cluster.node("n")
    cluster.put("web", "shop/web:1", canary=Canary(1))
    cluster.run(10)
    service = cluster.put("web", "shop/web:2", canary=Canary(1))
    assert service.trial is not None
    cluster.ask(pb.PromoteServiceRequest, service)
    cluster.ask(pb.RollBackServiceRequest, service)
    with pytest.raises(Conflict):
        cluster.ask(pb.PromoteServiceRequest, service, version=service.meta.version + 1)
    with pytest.raises(PermissionDenied):
        cluster.ask(pb.RollBackServiceRequest, service, with_replicas=True)
    service = cluster.put("web", "shop/web:2", canary=Canary(1), user="root")
    for kind in (pb.UpdateServiceImageRequest, pb.PromoteServiceRequest, pb.RollBackServiceRequest):
        with pytest.raises(PermissionDenied, match="change more than the image"):
            cluster.ask(kind, service)


@pytest.mark.parametrize("changed", ["vpn", "a"])
@pytest.mark.parametrize("change", [{"privileged": True}, {"stack": "bank"}])
def test_services_in_one_network_namespace_count_together(changed: str, change: dict[str, Any]) -> None:
    cluster, tasks = Stacks(), {"vpn": {}, "a": {"network_of": "vpn"}, "b": {"network_of": "vpn"}}
    made = [cluster.put(name, f"shop/{name}", task=task) for name, task in tasks.items()]
    for each in made:
        cluster.ask(pb.UpdateServiceImageRequest, each, image="shop/new")
    dns = DnsConfig(("10.64.0.1",)) if changed == "vpn" else None  # a privileged owner needs it
    cluster.put(changed, "x", task=tasks[changed], dns=dns, **change)
    for each in (each for each in made if each.name != changed):
        with pytest.raises(PermissionDenied, match="shares"):
            cluster.ask(pb.UpdateServiceImageRequest, each, image="shop/new")
        assert cluster.scope.why_not_loadable(f"shop/{each.name}")


def test_its_own_name_does_not_lead_to_the_digest_of_another_stack() -> None:
    cluster = Stacks()
    cluster.write(lambda draft: draft.put(ClusterImage(id=DIGEST, names=("bank/web:1",))))
    with pytest.raises(NotFound):
        cluster.ask(pb.UpdateServiceImageRequest, cluster.put("web", "shop/web"), image=f"shop/web@{DIGEST}")
