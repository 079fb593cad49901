"""Certificates and an API key for secured local servers and clusters."""

import pathlib
import secrets
import subprocess


class Credentials:
    """Creates a CA and a certificate for all nodes in `directory`, and generates an API key.

    The certificate is valid for the loopback addresses and for the DNS names in `names`. Pass the
    result of `environment()` as the `env` of a vectron_process.Server or a local_cluster.Cluster.
    """

    def __init__(self, binary, directory, names=()):
        self.directory = pathlib.Path(directory)
        self.api_key = secrets.token_urlsafe(32)
        self.ca_cert = self.directory / "ca.crt"
        self.ca_key = self.directory / "ca.key"
        self.cert = self.directory / "node.crt"
        self.key = self.directory / "node.key"
        self._command = [binary, "cert", "--dir", directory, *(f"--san={n}" for n in names), "node"]
        self._run()

    def renew(self):
        """Replaces the certificate and its key, using the same CA."""
        self._run("--renew")

    def environment(self):
        """Returns the environment variables that configure both servers and clients."""
        return {
            "VECTRON_API_KEY": self.api_key,
            "VECTRON_CA_CERT": str(self.ca_cert),
            "VECTRON_TLS_CERT": str(self.cert),
            "VECTRON_TLS_KEY": str(self.key),
            "VECTRON_NODE_CERT": str(self.cert),
            "VECTRON_NODE_KEY": str(self.key),
            "VECTRON_NODE_CA_CERT": str(self.ca_cert),
        }

    def _run(self, *flags):
        subprocess.run([*self._command, *flags], stdout=subprocess.DEVNULL, timeout=60, check=True)
