"""What commands say of the certificates of routes, and of nodes that are denied their keys."""

from cli.commands.node.group import limits_of_denial
from cli.commands.route.group import certificate_notes
from covey.client.routes import RouteDetail
from covey.model.objects import CertificateProblem, Cluster, Node
from covey.model.route_certificates import CertificateStatus
from covey.model.specs import ClusterSpec, NodeSpec
from covey.model.states import NodeRole


def test_the_words_of_the_ca_are_shown_once_for_each_of_the_first_hosts() -> None:
    failed = CertificateStatus(problem=CertificateProblem("kind", "cause", "remedy", "its words"))
    routes = [
        RouteDetail(f"h{number}", path, certificate=failed) for number in range(9) for path in ("", "/a")
    ]
    well = [RouteDetail("plain"), RouteDetail("well", certificate=CertificateStatus())]
    assert certificate_notes([*well, *routes[:2]]) == ["certificate of h0: cause (its words); remedy"]
    assert certificate_notes(routes)[6:] == [
        "more hosts have such problems; choose one with --filter host=HOST"
    ]


def test_a_denial_says_what_it_does_not_cover() -> None:
    worker, strict = (
        Node(id="w", spec=NodeSpec(routes_denied=True)),
        Cluster(spec=ClusterSpec(new_node_routes_denied=True)),
    )
    assert not limits_of_denial(worker, strict)
    assert "--new-node-routes deny" in limits_of_denial(worker, Cluster())[0]
    manager = Node(id="m", spec=NodeSpec(role=NodeRole.MANAGER, routes_denied=True))
    assert "can still read the keys" in limits_of_denial(manager, strict)[0]
