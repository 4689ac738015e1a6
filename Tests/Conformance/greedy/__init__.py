"""greedy: a seeded generator of greedy but legal clients, against three members with memory limits.

Run `python -m greedy --help` in Tests/Conformance. Start reading at run.py; the clients are in actions/.
`python -m greedy.parity` checks the converse: that Martlet serves the well-behaved clients of fleets.py.
"""
