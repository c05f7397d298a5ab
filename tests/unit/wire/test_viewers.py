"""All that viewers may do and see. Add only what changes nothing and shows no secret."""

import json
from contextlib import suppress
from typing import Any

import pytest

from covey.errors import PermissionDenied
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2, types_pb2
from covey.v1.cluster_images_pb2 import ReadImageBlobRequest
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.authorization import authorize, authorize_docker
from covey.wire.method import Caller, Role
from covey.wire.services import ClusterImagesService, ControlService, NodeCallsService, all_methods
from covey.wire.viewer_responses import for_viewer
from gateway.docker_api.changes import routes as change_routes
from gateway.docker_api.local import routes as local_routes
from gateway.docker_api.read_only import json_for_viewer
from gateway.docker_api.reading import _ANSWERS

VIEWER = Caller(Role.VIEWER, certificate="vera")
OPTIONS = {"type": "cifs", "device": "//nas/share", "o": "username=u%hunter2,password=a,,hunter2"}
SHOWN = OPTIONS | {"o": "(hidden)"}


def allows(check: Any, *what: object) -> bool:
    with suppress(PermissionDenied):
        check(VIEWER, *what)
        return True
    return False


def test_viewers_read_the_configuration_of_an_image_but_no_layer() -> None:
    read = ClusterImagesService.read_image_blob
    assert allows(authorize, read, ReadImageBlobRequest(image_digest="sha256:a"))
    assert not allows(authorize, read, ReadImageBlobRequest(image_digest="sha256:a", blob_digest="sha256:b"))


def test_the_methods_of_viewers() -> None:
    allowed = {m.name for m in all_methods() if Role.ANYONE not in m.roles and allows(authorize, m, None)}
    assert allowed == {
        *("GetCluster", "GetClusterStatus", "AuditCluster", "WatchChanges"),
        *(
            "ListNodes",
            "GetNode",
            "ListVolumeLocations",
            "ReadVolumes",
            "ListStandbys",
            "ListKnownCopies",
            "CallNode",
            "ListClusterImages",
            "ReadImageBlob",
        ),
        *(
            "ListServices",
            "GetService",
            "ExplainService",
            "ExplainScaling",
            "ListReleases",
            "ListRevisions",
            "WatchService",
        ),
        *("ListRouteCertificates", "GetRouteRoot"),
        *("ListBackupSeries", "ListBackupCoverage"),
        *("ListTasks", "ReadLogs", "ListNetworks", "GetNetwork", "InspectNetwork", "ListFiles", "GetFile"),
    }


def test_the_calls_to_nodes_of_viewers() -> None:
    kinds = NodeCallRequest.DESCRIPTOR.oneofs_by_name["kind"].fields
    empty: dict[str, Any] = {
        each.name: {} if each.message_type else getattr(NodeCallRequest(), each.name) for each in kinds
    }
    requests = [NodeCallRequest(), *(NodeCallRequest(**{name: value}) for name, value in empty.items())]
    allowed = {r.WhichOneof("kind") for r in requests if allows(authorize, NodeCallsService.call_node, r)}
    assert allowed == {
        *("list_containers", "watch_containers", "read_container_log", "read_usage", "read_usage_history"),
        *(
            "list_volumes",
            "list_trash",
            "preview_trash",
            "list_images",
            "read_disk_usage",
            "read_route_traffic",
            "end_of_input",
        ),
        "read_route_log",
    }


def test_the_requests_of_dockers_api_of_viewers() -> None:
    routes = [(method, path) for method, path, _ in (*local_routes._ROUTES, *change_routes._ROUTES)]
    routes += [("GET", path) for path, _ in _ANSWERS]
    routes += [("GET", path) for path in ("/swarm", "/swarm/unlockkey", "/distribution/x/json", "/new")]
    routes += [("POST", path) for path in ("/auth", "/swarm/leave", "/info")]
    asked = {(method, path.replace("([^/]+)", "x").replace("(.+)", "x")) for method, path in routes}
    allowed = {each for each in asked if allows(authorize_docker, *each)}
    assert {method for method, _ in allowed} == {"GET"}
    assert {path for _, path in allowed} == {
        *("/info", "/system/df", "/services", "/services/x", "/tasks", "/tasks/x", "/nodes", "/nodes/x"),
        *("/networks", "/networks/x", "/configs", "/plugins", "/plugins/x/json", "/volumes", "/volumes/x"),
        *("/containers/json", "/containers/x/json", "/containers/x/logs", "/containers/x/stats"),
        *("/images/json", "/images/x/json", "/images/x/history", "/networks/bridge"),
    }
    for each in asked:
        authorize_docker(Caller(Role.OPERATOR), *each)


def test_viewers_read_configs_and_audit_but_get_no_secrets_repairs_or_reports() -> None:
    config = types_pb2.FILE_KIND_CONFIG
    assert allows(authorize, ControlService.get_file, pb.GetFileRequest(kind=config))
    assert allows(authorize, ControlService.list_files, pb.ListFilesRequest(kind=config))
    assert allows(authorize, ControlService.audit_cluster, pb.AuditClusterRequest(nodes=["w1"]))
    assert not allows(authorize, ControlService.list_files, pb.ListFilesRequest())
    assert not allows(authorize, ControlService.audit_cluster, pb.AuditClusterRequest(repair=True))
    assert not allows(authorize, ControlService.audit_cluster, pb.AuditClusterRequest(describe=True))
    with pytest.raises(PermissionDenied, match="does not allow access to secrets; the caller is viewer vera"):
        authorize(VIEWER, ControlService.get_file, pb.GetFileRequest())


def test_responses_have_no_mount_options_logins_or_secrets() -> None:
    revision = objects_pb2.Revision()
    revision.spec.task.container.mounts.add(volume_options=OPTIONS)
    feed, node = pb.WatchChangesResponse(), NodeCallResponse()
    feed.changes.add().before.file.spec.name = "hunter2"
    feed.changes.add().after.revision.CopyFrom(revision)
    feed.changes.add().after.cluster.registry_logins.add().auth.username = "hunter2"
    feed.changes.add().after.file.spec.kind = types_pb2.FILE_KIND_CONFIG
    node.volumes.volumes.add(options=OPTIONS)
    for response in (feed, node, pb.ListRevisionsResponse(revisions=[revision])):
        shown = str(for_viewer(response))
        assert "hunter2" not in shown
        assert "//nas/share" in shown
        assert "hunter2" in str(response)
    assert str(for_viewer(feed)).count("changes {") == 3


def test_all_that_viewers_can_get_is_searched() -> None:
    for method in all_methods():
        if Role.VIEWER in method.roles:
            assert for_viewer(method.response()) == method.response()


def test_dockers_json_has_no_mount_options() -> None:
    def answer(options: dict[str, str]) -> object:
        mount = {"VolumeOptions": {"DriverConfig": {"Options": options}}}
        return [{"Mounts": [mount], "Labels": {"device": "a", "b": "c"}}, {"Volumes": [{"Options": options}]}]

    assert json.loads(json_for_viewer(json.dumps(answer(OPTIONS)).encode())) == answer(SHOWN)
