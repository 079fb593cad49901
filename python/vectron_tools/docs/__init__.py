"""Generates the reference pages of the documentation site.

The entry point is the `hooks` module of this package, which MkDocs loads (see mkdocs.yml).
"""
