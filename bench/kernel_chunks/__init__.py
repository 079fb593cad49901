"""A day in the life of a code search: wide vectors with text, keywords and filters.

- `generate` writes the data set, and `data` reads it and computes the exact results.
- `engine` is what the `phases` need from a database. The modules named `*_engine` implement it.
- `table` presents the results.
"""
