"""Generated from proto/gateway by `make proto`; never edited, and not public."""
