"""Benchmarks of conditions that a short run on a warm host does not meet, as parts of `make bench`.

A part has `ROWS`, which maps a figure's key to its title and unit, and `measure(servers, repeats, scale, work)`,
which yields a server's name and its figures for each run. Its docstring describes the method.
"""
