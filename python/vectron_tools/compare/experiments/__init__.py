"""The four experiments.

Each module's `measure` function returns the JSON result of one benchmark case (a `plan.Cell`): one
experiment on one system with one set of parameters.
"""
