"""The node's proxy for routes: an HAProxy that the agent starts, and changes through its runtime API (ADR 40)."""
