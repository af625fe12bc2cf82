"""A MinIO server for the tests that keep their backups in S3."""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from support import ROOT
from support.checks import expect
from support.credentials import REGION
from support.waiting import wait_until


@contextlib.contextmanager
def object_store(folder: Path, port: int) -> Iterator[dict[str, str]]:
    """Runs MinIO with the bucket `backups`, and yields the environment of its clients."""
    minio = shutil.which("minio", path=f"{ROOT}/.build-s3/bin:{os.environ['PATH']}")
    expect(minio, "MinIO is not installed; run 'make setup-s3'")
    key, secret, endpoint = "borealis-test", "secret-of-the-test", f"http://127.0.0.1:{port}"
    settings = {"MINIO_ROOT_USER": key, "MINIO_ROOT_PASSWORD": secret, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
    settings |= {"MINIO_SITE_REGION": REGION, "HOME": str(folder.parent)}
    command = [str(minio), "server", "--quiet", "--address", f"127.0.0.1:{port}", str(folder)]
    config = Config(retries={"total_max_attempts": 1}, proxies={})
    client = boto3.Session(key, secret, region_name=REGION).client("s3", endpoint_url=endpoint, config=config)

    def has_bucket() -> bool:
        with contextlib.suppress(BotoCoreError, ClientError):
            return bool(client.list_buckets()["Buckets"] or client.create_bucket(Bucket="backups"))
        return False

    with subprocess.Popen(command, env=settings, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            wait_until("the bucket exists", has_bucket)
            yield {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret, "AWS_ENDPOINT_URL": endpoint}
        finally:
            server.kill()
