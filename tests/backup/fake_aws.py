"""Stand-ins for AWS on loopback."""

import collections
import contextlib
import datetime
import http.client
import http.server
import json
import math
import re
import secrets
import threading
import time
import urllib.parse
import urllib.request

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

ROLE = "arn:aws:iam::123456789012:role/backups"
_INSTANCE_PATH = "/latest/meta-data/iam/security-credentials/"


@contextlib.contextmanager
def mock_bucket():
    """Runs moto, which checks no credentials, and yields the URL of a bucket."""
    from moto.server import ThreadedMotoServer  # Slow to import.

    server = ThreadedMotoServer("127.0.0.1", port=0, verbose=False)
    server.start()
    try:
        endpoint = "http://{}:{}".format(*server.get_host_and_port())
        urllib.request.urlopen(urllib.request.Request(f"{endpoint}/bucket", method="PUT")).close()
        yield f"s3://bucket/a/prefix?endpoint={endpoint}"
    finally:
        server.stop()


class FakeAws(http.server.ThreadingHTTPServer):
    """STS, a container's agent, IMDSv2, and an S3 that checks signatures, all at one URL.

    S3 requests that pass the check are forwarded to `s3_address`.

    Attributes:
        token: the only web identity token and container token that is accepted.
        uses_max: after how many requests credentials expire, whatever their time says.
        lifetime_s: the lifetime that new credentials claim to have.
        uses: the number of accepted requests, by access key id. An id starts with its source.
        rejections: the error codes that were sent.
    """

    def __init__(self, s3_address):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.s3_address = s3_address
        self.token = secrets.token_hex()
        self.uses_max, self.lifetime_s = math.inf, 3600
        self.uses, self.rejections, self.issued = collections.Counter(), [], {}
        threading.Thread(target=self.serve_forever, args=[0.01]).start()

    def __exit__(self, *exception):
        self.shutdown()
        super().__exit__(*exception)

    def issue(self, source, token_key="Token"):
        key = Credentials(source + secrets.token_hex(4), *(secrets.token_urlsafe() for _ in "st"))
        self.issued[key.access_key] = key
        end = datetime.datetime.fromtimestamp(time.time() + self.lifetime_s, datetime.UTC)
        fields = {"AccessKeyId": key.access_key, "SecretAccessKey": key.secret_key}
        return fields | {token_key: key.token, "Expiration": end.isoformat()}


class _Rejected(Exception):
    pass


class _Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            status, body, headers = self._forward() if "/bucket" in self.path else self._issue()
        except _Rejected as error:
            self.server.rejections.append(str(error))
            xml = f"<Error><Code>{error}</Code><Message>{self.server.token}</Message></Error>"
            xml = xml if self.path != "/" else f"<ErrorResponse>{xml}</ErrorResponse>"
            status, body, headers = 403, xml.encode(), {}
        self.send_response(status)
        for name, value in (headers | {"Content-Length": len(body)}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_POST = do_DELETE = do_GET

    def _require(self, condition, code="AccessDenied"):
        if not condition:
            raise _Rejected(code)

    def _authenticate(self, service):
        pattern = r"Credential=(\w+)/\d+/([\w-]+)/\w+/aws4_request, SignedHeaders=(\S+), \w+=(\w+)"
        key_id, region, names, signature = re.search(
            pattern, self.headers["Authorization"]
        ).groups()
        key = self.server.issued.get(key_id)
        self._require(key and key.token == self.headers["x-amz-security-token"], "InvalidToken")
        headers = {name: self.headers[name] for name in names.split(";")}
        self._require(all(name in headers for name in self.headers if name.startswith("x-amz-")))
        request = AWSRequest(self.command, self.server.url + self.path, headers, self.body)
        request.context["timestamp"] = timestamp = self.headers["x-amz-date"]
        auth = S3SigV4Auth(key, service, region)
        expected = auth.signature(
            auth.string_to_sign(request, auth.canonical_request(request)), request
        )
        self._require(signature == expected and region == "eu-west-1", "SignatureDoesNotMatch")
        skew_s = datetime.datetime.fromisoformat(timestamp).timestamp() - time.time()
        self._require(abs(skew_s) < 300, "RequestTimeTooSkewed")
        self._require(self.server.uses[key_id] < self.server.uses_max, "ExpiredToken")
        self.server.uses[key_id] += 1

    def _forward(self):
        self._authenticate("s3")
        with contextlib.closing(http.client.HTTPConnection(self.server.s3_address)) as s3:
            s3.request(self.command, self.path, self.body, dict(self.headers))
            response = s3.getresponse()
            kept = ("etag", "content-range", "x-amz-server-side-encryption")
            headers = {name: value for name in kept if (value := response.headers[name])}
            return response.status, response.read(), headers

    def _issue(self):
        aws = self.server
        if self.path == "/":
            body = self._assume_role()
        elif self.path == "/container":
            self._require(self.headers["Authorization"] == aws.token)
            body = json.dumps(aws.issue("container"))
        elif self.path == "/latest/api/token":
            ttl = self.headers["X-aws-ec2-metadata-token-ttl-seconds"]
            self._require(self.command == "PUT" and ttl)
            body = aws.token
        else:
            self._require(self.headers["X-aws-ec2-metadata-token"] == aws.token)
            self._require(self.path in (_INSTANCE_PATH, _INSTANCE_PATH + "role"))
            body = "role" if self.path == _INSTANCE_PATH else json.dumps(aws.issue("instance"))
        return 200, body.encode(), {}

    def _assume_role(self):
        form = dict(urllib.parse.parse_qsl(self.body.decode()))
        action = form["Action"]
        self._require(form["RoleArn"] == ROLE and form["RoleSessionName"])
        if action == "AssumeRole":
            self._authenticate("sts")
            self._require(form.get("ExternalId") == "external")
        else:
            self._require(form["WebIdentityToken"] == self.server.token, "InvalidIdentityToken")
        fields = self.server.issue("assumed" if action == "AssumeRole" else "web", "SessionToken")
        xml = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
        for name in ("Credentials", f"{action}Result", f"{action}Response"):
            xml = f"<{name}>{xml}</{name}>"
        return xml
