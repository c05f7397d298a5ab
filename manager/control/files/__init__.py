"""Secrets and configs: what people ask for, and the data for agents.

* `references`: turns the names in a service's spec into ids and versions, which pin the data that its tasks get.
  Only a node with such a task may fetch that data.
* `changes`: creates, changes and removes secrets and configs, and updates the services that use a new version.
* `revoked_data`: keyed hashes of revoked data, by which deploys recognize it.
* `file_server`: serves the requests.

A revision pins the versions of its secrets and configs. So an update of a secret is an update of the services that use
it, by their own rules, and a rollback brings the old data back.
"""
