"""Faults of an etcd and of the standby that forwards to it, with the same clients on both sides."""
