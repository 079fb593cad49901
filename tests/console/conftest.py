"""A three-node cluster with sample data, and Chromium pages that show its web console."""

import random
import shutil

import pytest
from playwright.sync_api import expect, sync_playwright

from vectron_tools import local_cluster

TIMEOUT_MS = 30_000
COLORS = ("red", "green", "blue")


@pytest.fixture(scope="module")
def cluster(binary, tmp_path_factory):
    with local_cluster.temporary(binary, tmp_path_factory.mktemp("console"), print) as running:
        yield running


@pytest.fixture(scope="module")
def create_collection(cluster):
    """Returns a function that creates a collection. By default, vectors have two dimensions."""

    def create(name, points=(), **settings):
        node = cluster.running[0]
        settings = {"vectors": {"size": 2, "distance": "Euclid"}, "shard_number": 1} | settings
        status, body = node.http("PUT", f"/collections/{name}", settings)
        assert status == 200, body
        if points:
            status, body = node.http("PUT", f"/collections/{name}/points", {"points": points})
            assert status == 200, body

    return create


@pytest.fixture(scope="module")
def shirts(create_collection):
    """A collection of three shards. Point i is at (i, 0), and its color is COLORS[i % 3]."""
    points = [
        {"id": i, "vector": [i, 0], "payload": {"color": COLORS[i % 3], "price": i}}
        for i in range(90)
    ]
    create_collection("shirts", points, shard_number=3)


@pytest.fixture
def noise(cluster, create_collection, tmp_path_factory):
    """Creates the collection `noise`, which has random vectors and a low-recall HNSW graph.

    The collection is just large enough that searches use the graph instead of a full scan.
    """
    dimension, rng = 2048, random.Random(1)
    path = tmp_path_factory.mktemp("noise") / "base.bvecs"
    header = dimension.to_bytes(4, "little")
    path.write_bytes(b"".join(header + rng.randbytes(dimension) for _ in range(5000)))
    create_collection(
        "noise",
        vectors={"size": dimension, "distance": "Euclid"},
        hnsw_config={"m": 4, "ef_construct": 16},
        replication_factor=1,
    )
    cluster.nodes[0].bench("ingest", "--collection", "noise", "--input", path)
    yield
    cluster.nodes[0].http("DELETE", "/collections/noise")


@pytest.fixture(scope="module")
def browser():
    chromium = shutil.which("chromium")
    assert chromium, "chromium is missing; run scripts/install-deps test"
    expect.set_options(timeout=TIMEOUT_MS)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=chromium, args=["--disable-gpu"])


@pytest.fixture
def page(browser, cluster):
    """A fresh page whose relative URLs go to the first node.

    The test fails on an uncaught exception, a violation of the Content-Security-Policy, or a
    request to anything but the cluster.
    """
    context = browser.new_context(base_url=cluster.nodes[0].http_url, reduced_motion="reduce")
    context.set_default_timeout(TIMEOUT_MS)
    page = context.new_page()
    problems, messages, urls = [], [], []
    page.on("pageerror", lambda error: problems.append(error.message))
    page.on("console", lambda message: messages.append(message.text))
    page.on("request", lambda request: urls.append(request.url))
    yield page
    context.close()
    origins = tuple(f"{node.http_url}/" for node in cluster.nodes)
    problems += [url for url in urls if not url.startswith(origins)]
    problems += [text for text in messages if "Content Security Policy" in text]
    assert problems == []
