"""The dashboard says when the tag of a service has a newer image."""

from covey.model.objects import NewerImage
from gateway.dashboard.pages import service, services
from tests.support.monitoring.dashboard_pages import WEB, html, tables_with


def test_the_list_has_a_badge_and_the_page_the_command_while_the_service_has_the_older_image() -> None:
    container = WEB.task.container
    for instead_of, is_shown in ((container.image_digest, True), ("sha256:earlier", False)):
        tables = tables_with([], newer_image=NewerImage(container.image, instead_of, "sha256:new"))
        assert ("Newer image" in html(services.services, tables)) == is_shown
        command = f"<code>covey service update --image {container.image} web</code>"
        assert (command in html(service.service, tables, {"name": "web"})) == is_shown
