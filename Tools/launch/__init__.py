"""Starts members of Martlet and etcd, and API servers, for the tests, benchmarks and demos.

    flags       the flags of a member and of kube-apiserver
    processes   starting and ending processes, and waiting for them
    ports       free ports
    certs       certificates
    network     a network namespace for each member
    cgroups     memory limits
    plane       the files and command lines of a Kubernetes control plane
    control     such a control plane while it runs

Each directory whose scripts use this package has a symbolic link to it, so they run on a bare python3 with nothing
installed. For the same reason it uses only the standard library.
"""
