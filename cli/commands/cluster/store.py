"""`covey cluster set-store`."""

from typing import Any

import click
from click import echo

from cli.app import print_warnings, run
from cli.options import example
from cli.store_options import etcd_access_options, store_options
from covey.client.daemon import StoreChanged, connect_daemon
from covey.client.host import Host


@click.command(
    "set-store",
    epilog=example(
        "covey cluster set-store --store etcd://10.0.0.6,10.0.0.7,10.0.0.8 --store-ca /etc/covey/ca.pem"
    ),
)
@etcd_access_options
@click.option(
    "--force",
    is_flag=True,
    help="If the old etcd is gone: accept an older state, and managers that do not answer.",
)
@click.pass_obj
def set_store(host: Host, /, force: bool, **options: Any) -> None:
    """Change the endpoints and credentials of the etcd that has the cluster state.

    Give all options, as for `covey init`: those left out are no longer used. Each endpoint must answer, and have
    this cluster's state. Managers that still reach etcd follow within seconds; on the others, run this, too.
    """
    store = store_options(options)
    assert store is not None, "--store is required"

    async def work() -> StoreChanged:
        async with connect_daemon(host) as daemon:
            return await daemon.set_store(store, force=force)

    changed = run(work)
    echo(f"The store is set to {store.url}.")
    if changed.updated:
        echo(f"These managers use it: {', '.join(changed.updated)}")
    print_warnings(changed.warnings)
