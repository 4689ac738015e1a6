"""lifecycle: seeded sequences of an operator's actions on a cluster with a managed CA, checked against the manual.

Run `./as_root.sh python -m lifecycle --help` in Tests/Conformance. Start reading at life.py.

    life        chooses the steps of one seed, runs them, and shrinks a failure
    catalog     how an action is declared, the variants, and what is left out by default
    members, keys, backups, disasters       the actions
    hurried     an operator who takes the defaults, follows the printed advice, and reads no warning
    world       what the operator knows, and the commands that the operator types
    checks      the promises 1 to 4, and advice the promise 5
    hosts, applications, store              what surrounds the members
    report      distinct failures, and the pairs of actions that were tried
"""
