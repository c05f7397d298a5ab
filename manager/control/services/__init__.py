"""Creates, changes, rolls back, stops, starts and removes services, as people ask.

* `changes` does this in a draft. Its functions are called again if what they read has changed in the meantime, so they
  must do nothing else. `host_names` and `database_volumes` add the names that a server needs to keep its data.
* `kept_protections` decides which allow lists, logins, backups and standbys a deploy keeps, also one by Docker's API.
* `change_warnings` collects the warnings of updates, deploys and rollbacks. `image_volumes` says which of an image's
  volumes they are about.
* `volume_notes` warns of tasks that write to the same files, and of volumes that are on one node only;
  `member_notes` of members that get new addresses.
* `details` collects what people see of a service and its history; `notes` has the notes and warnings about it,
  and `access_notes` and `backup_notes` those about its limits and its backups; `route_notes` has those about
  requests that go to another service, or in another protocol.
* `service_server` serves the requests. `spec_checker` checks specs and finds the image's digest before anything changes.

Every change of a service's spec makes a new revision. A stored one changes in only a few cases, such as autoscaling
and the end of a trial; see `covey.model.objects.Revision`.
"""

from .changes import create_service as create_service
from .changes import remove_service as remove_service
from .changes import roll_back_service as roll_back_service
from .changes import start_service as start_service
from .changes import stop_service as stop_service
from .changes import update_service as update_service
from .changes import with_credentials as with_credentials
from .details import list_revisions as list_revisions
from .details import service_detail as service_detail
