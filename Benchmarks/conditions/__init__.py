"""Benchmarks of conditions that a short run on a warm host does not meet; each module is a part of `make bench`.

A module has `ROWS`, which maps a figure's key to its title and unit, and `measure(servers, repeats, scale, work)`,
which yields a server's name and its figures for each run. Its docstring describes the method.
"""
