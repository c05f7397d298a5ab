"""The certificates of routes: the parts of a manager that wait. `manager.certificates` decides.

* `certificate_server.py` answers people: the status, the root, and turning ACME on and off.
* `issuing_loop.py` runs on the leader. It commits the plans, and makes the calls to the CA.
"""
