import itertools

import pytest

from covey.errors import PermissionDenied, Unauthenticated
from covey.wire.authorization import authorize
from covey.wire.method import Caller, Role
from covey.wire.services import (
    BackupsService,
    BootstrapService,
    ClusterImagesService,
    ControlService,
    DispatcherService,
    DnsRecordsService,
    EncryptionService,
    LogsService,
    NodeCallsService,
    NodeDaemonService,
    RouteCertificatesService,
    all_methods,
)

ALLOWED = {
    ControlService.create_service: {Role.MANAGER, Role.LOCAL, Role.OPERATOR},
    ControlService.roll_back_stack: {Role.MANAGER, Role.LOCAL, Role.OPERATOR},
    ControlService.deploy_stack: {Role.MANAGER, Role.LOCAL, Role.OPERATOR},  # its failure advises a rollback
    DispatcherService.session: {Role.WORKER, Role.MANAGER},
    NodeDaemonService.join: {Role.LOCAL},
    BootstrapService.get_root_certificate: set(Role),
}


@pytest.mark.parametrize(("method", "role"), list(itertools.product(ALLOWED, Role)))
def test_only_the_roles_of_a_method_can_call_it(method: object, role: Role) -> None:
    caller = Caller(role, "n1", "c1", "10.0.0.9")
    if role in ALLOWED[method]:
        authorize(caller, method, None)
        return
    expected = Unauthenticated if role is Role.ANYONE else PermissionDenied
    with pytest.raises(expected, match=method.name) as caught:
        authorize(caller, method, None)
    assert str(caller) in str(caught.value)


def test_operators_may_do_to_the_cluster_what_root_on_a_manager_may() -> None:
    """That is the control API, logs, images, backups and calls to nodes, but nothing for nodes, nor for one host only."""
    allowed = {method.path for method in all_methods() if Role.OPERATOR in method.roles}
    services = (ControlService.name, LogsService.name, NodeCallsService.name, ClusterImagesService.name)
    wanted = {method.path for method in all_methods() if method.service in services}
    others = (
        RouteCertificatesService.name,
        DnsRecordsService.name,
        EncryptionService.name,
        BackupsService.name,
    )
    wanted |= {method.path for method in all_methods() if method.service in others}
    wanted -= {ClusterImagesService.list_held_images.path, ClusterImagesService.report_blobs.path}
    assert allowed == wanted - {ControlService.issue_server_certificate.path}
