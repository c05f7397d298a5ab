"""Runs restic."""
