"""Certificates of people who operate the cluster from another machine, and of the port for Docker's clients.

`client_certificates` checks requests and changes the cluster's list of them; `remote_access_server` serves the RPCs.
"""
