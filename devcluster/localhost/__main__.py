"""`python -m devcluster.localhost NAME` forwards the ports of the dev cluster NAME until it is killed."""

import asyncio
import logging
import resource
import sys

from ..paths import ClusterPaths
from .forwarder import LocalhostForwarder

if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)  # services can publish whole ranges
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    asyncio.run(LocalhostForwarder(ClusterPaths(sys.argv[1])).run())
