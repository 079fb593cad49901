"""The experiments that compare Vectron with other vector databases, one per module.

Each module's `measure` function returns the JSON result of one benchmark case (a `plan.Cell`): one
experiment on one system with one set of parameters.
"""
