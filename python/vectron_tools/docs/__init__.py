"""Generates the reference pages of the documentation site. mkdocs.yml loads `hooks`."""
