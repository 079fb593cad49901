"""Stands in for the generated module `vectron.api`, when the package runs from a checkout.

A wheel has the generated source in place of this file. Generating it needs `protoc`.
"""

from vectron_tools import python_api as _python_api

exec(compile(_python_api.generate(), "<vectron.api>", "exec"))
