"""Serves the requests about the certificates of routes, and runs `manager.certificates` on the leader."""
