"""A small shop, as a sample for Covey."""
