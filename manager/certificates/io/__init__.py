"""What certificates need of the outside: random keys (`keys.py`), the ACME CA, and DNS.

`acme_client.py` blocks, and needs the extra `acme`. Only `ca_calls.py` imports it: in a thread, when it is first used.
So it does with `dns_calls.py`, which uses `name_servers.py` and runs the program `dns_provider.py`.
"""
