"""power: power failures and disk errors under real members on real file systems.

Run `python -m power --help` in Tests/Conformance. README.md has the method; start reading the code at rig.py.
"""
