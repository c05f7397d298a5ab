"""Autolock in the manager: the cluster's unlock key. What is encrypted with it is coveyd's matter (`node.autolock`).

* `unlock_key_server`: shows and rotates the key.
* `key_reporter`: tells coveyd on this host which key is in force.

A new key is only offered at first. It is in force once a client confirms that it has passed it on to a person. So no
crash leaves a manager locked with a key that nobody has seen.
"""
