"""Lasting faults of one member of three, and what clients see meanwhile. Run by `make availability`."""
