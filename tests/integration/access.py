"""Credentials and requests for the access control tests."""

import base64
import hashlib
import hmac
import http.client
import json

API_KEY = "manage-secret-0123456789"
READ_ONLY_KEY = "read-secret-0123456789"


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def jwt(key=API_KEY, **claims):
    text = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "HS256"}, claims))
    return f"{text}.{encode(hmac.digest(key.encode(), text.encode(), hashlib.sha256))}"


def scoped_jwt(level, *collections, **claims):
    """Returns a JWT that grants the access level `level`, such as "r", to `collections` only."""
    return jwt(access=[{"collection": name, "access": level} for name in collections], **claims)


class Caller:
    """Sends REST requests with one credential, or with none."""

    def __init__(self, server, key):
        self.server = server
        self.key = key
        self.headers = None  # of the last response

    def send(self, method, path, body=None, headers=None):
        """Returns the status code and the response body: parsed if it is JSON, otherwise text."""
        headers = {"Content-Type": "application/json"} | (headers or {})
        if self.key is not None:
            headers["api-key"] = self.key
        connection = http.client.HTTPConnection(self.server.host, self.server.http_port, timeout=60)
        try:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            self.headers = response.headers
            data = response.read()
        finally:
            connection.close()
        try:
            return response.status, json.loads(data)
        except ValueError:
            return response.status, data.decode(errors="replace")

    def status(self, *request, **options):
        return self.send(*request, **options)[0]

    def result(self, *request):
        status, response = self.send(*request)
        assert status == 200, response
        return response["result"]

    def create_key(self, name, fields):
        """Creates an API key called `name` and returns its secret."""
        return self.result("PUT", f"/cluster/keys/{name}", fields)["secret"]
