"""Makes keys, and speaks to the ACME CA. `acme_client.py` needs the extra `acme`, and is imported at first use."""
