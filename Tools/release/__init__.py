"""`make release-check`: its parts (parts.py), how they run (runner.py), and its table (results.py)."""
