"""Tests the sources of S3 credentials, against stand-ins that the standard variables name."""

import json
import secrets

import pytest
from backup_helpers import backup, contents, fill, run_backup, shifted_clock
from fake_aws import ROLE, FakeAws, mock_bucket

from vectron_tools.polling import wait_until


@pytest.fixture(scope="module")
def s3_address():
    with mock_bucket() as url:
        yield url.partition("http://")[2]


@pytest.fixture
def aws(s3_address):
    with FakeAws(s3_address) as aws:
        yield aws


@pytest.fixture
def sources(aws, tmp_path):
    """The variables that configure each source, by the prefix of the keys that it gives."""
    (tmp_path / "token").write_text(aws.token + "\n")
    (tmp_path / "output").write_text(json.dumps(aws.issue("process", "SessionToken")))
    env, profile = aws.issue("env"), aws.issue("profile")
    (tmp_path / "credentials").write_text(f"""
[keys]
; a comment
aws_access_key_id={profile["AccessKeyId"]}
aws_secret_access_key = {profile["SecretAccessKey"]} # another comment
aws_session_token = {profile["Token"]}
""")
    (tmp_path / "config").write_text(f"""
[default]
region = eu-west-1
s3 =
  region = nested
[profile assumed]
role_arn = {ROLE}
external_id = external
source_profile = keys
[profile assumed-by-instance]
role_arn = {ROLE}
external_id = external
credential_source = Ec2InstanceMetadata
[profile web]
role_arn = {ROLE}
web_identity_token_file = {tmp_path}/token
[profile process]
credential_process = cat "{tmp_path}/output"
[profile failing]
credential_process = echo {aws.token} >&2; exit 3
[profile endless]
credential_process = yes
[profile cycle]
role_arn = {ROLE}
source_profile = cycle
[profile sso]
sso_session = company
""")
    return {
        "env": {
            "AWS_ACCESS_KEY_ID": env["AccessKeyId"],
            "AWS_SECRET_ACCESS_KEY": env["SecretAccessKey"],
            "AWS_SESSION_TOKEN": env["Token"],
        },
        "web": {"AWS_WEB_IDENTITY_TOKEN_FILE": f"{tmp_path}/token", "AWS_ROLE_ARN": ROLE},
        "profile": {"AWS_PROFILE": "keys", "AWS_REGION": "eu-west-1"},
        "container": {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{aws.url}/container",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": f"{tmp_path}/token",
        },
        "instance": {},
    }


@pytest.fixture
def start(make_server, aws, sources, tmp_path):
    def start(env):
        base = {
            "AWS_ENDPOINT_URL_S3": aws.url,
            "AWS_ENDPOINT_URL_STS": aws.url,
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": aws.url,
            "AWS_EC2_METADATA_DISABLED": "false",
            "AWS_CONFIG_FILE": f"{tmp_path}/config",
            "AWS_SHARED_CREDENTIALS_FILE": f"{tmp_path}/credentials",
        }
        if "AWS_PROFILE" in env:
            base["AWS_DEFAULT_REGION"] = "eu-west-1"
        target = f"--backup-target=default=s3://bucket/{secrets.token_hex(4)}?kms_key=alias/a"
        return make_server(target, env=base | env).start()

    return start


def sources_used(aws):
    return {key_id[:-8] for key_id, count in aws.uses.items() if count}


@pytest.mark.parametrize("source", ["env", "web", "profile", "container", "instance"])
def test_the_first_configured_source_is_used(aws, sources, start, source):
    names = list(sources)
    env = {k: v for name in names[names.index(source) :] for k, v in sources[name].items()}
    assert backup(start(env), "list") == []
    assert sources_used(aws) == {source} and len(aws.uses) == 1


@pytest.mark.parametrize(
    "profile, used",
    [
        ("assumed", {"profile", "assumed"}),
        ("assumed-by-instance", {"instance", "assumed"}),
        ("web", {"web"}),
        ("process", {"process"}),
    ],
)
def test_profiles(aws, start, profile, used):
    assert backup(start({"AWS_PROFILE": profile}), "list") == []
    assert sources_used(aws) == used


@pytest.mark.parametrize("source", ["web", "container", "instance"])
def test_credentials_that_expire_during_a_job_are_renewed(aws, sources, start, tmp_path, source):
    server = start(sources[source])
    shoes = fill(server, "shoes", 10)
    backup(server, "list")
    aws.token = secrets.token_hex()  # Kubernetes rotates the token.
    (tmp_path / "token").write_text(aws.token)
    aws.uses_max = 4
    backup(server, "create", "a")
    assert len(aws.uses) > 3 and "ExpiredToken" in aws.rejections
    backup(server, "restore", "a", "--as=copy")
    assert contents(server, "copy") == shoes


def test_credentials_are_renewed_before_they_expire(aws, sources, start):
    aws.lifetime_s = 2
    server = start(sources["web"])
    wait_until(lambda: backup(server, "list") == [] and len(aws.uses) > 1, "new credentials")
    assert aws.rejections == []


@pytest.mark.parametrize("days", [-2, 2])
def test_a_node_with_a_wrong_clock_signs_with_the_time_of_the_service(aws, start, days):
    server = start({"AWS_PROFILE": "assumed"} | shifted_clock(days))
    assert "clock" in str(backup(server, "create")["warnings"])
    assert set(aws.rejections) == {"RequestTimeTooSkewed"} and len(aws.rejections) < 5


@pytest.mark.parametrize(
    "env, error",
    [
        ({"AWS_EC2_METADATA_DISABLED": "true"}, "none in the environment"),
        ({"AWS_ACCESS_KEY_ID": "only"}, "secret access key is missing"),
        ({"AWS_WEB_IDENTITY_TOKEN_FILE": __file__, "AWS_ROLE_ARN": ROLE}, "InvalidIdentityToken"),
        ({"AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://127.0.0.1.invalid/"}, "must use https"),
        ({"AWS_PROFILE": "missing"}, "no profile 'missing'"),
        ({"AWS_PROFILE": "failing"}, "exit code 3"),
        ({"AWS_PROFILE": "endless"}, "printed too much"),
        ({"AWS_PROFILE": "cycle"}, "cycle"),
        ({"AWS_PROFILE": "sso"}, "single sign-on"),
    ],
)
def test_a_failing_source_is_reported_and_no_other_is_used(aws, start, env, error):
    server = start(env)
    completed = run_backup(server, "list")
    assert completed.returncode == 1 and error in completed.stderr
    assert not aws.uses and aws.token not in completed.stderr + server.log()
