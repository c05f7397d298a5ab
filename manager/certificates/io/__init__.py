"""What certificates need of the outside: random keys (`keys.py`), and the ACME CA.

`acme_client.py` blocks, and needs the extra `acme`. Only `ca_calls.py` imports it: in a thread, when it is first used.
"""
