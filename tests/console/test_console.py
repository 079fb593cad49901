"""Drives the web console in Chromium against a real cluster."""

import re
import urllib.parse
import urllib.request

from locators import button, first_column, panel
from playwright.sync_api import expect


def shard_row(page, shard):
    name = f"{shard['collection']} / shard {shard['shard_id']}"
    return page.get_by_role("row").filter(has=page.get_by_text(name, exact=True))


def shards_of(cluster, collection):
    return [shard for shard in cluster.shards() if shard["collection"] == collection]


def run_query(page, text):
    page.get_by_role("textbox", name="Request body").press("Control+A")
    page.keyboard.insert_text(text)
    page.keyboard.press("Control+Enter")


def test_every_node_serves_the_console(cluster):
    for node in cluster.nodes:
        with urllib.request.urlopen(f"{node.http_url}/dashboard", timeout=30) as response:
            assert "default-src 'none'" in response.headers["Content-Security-Policy"]
            assert b"<title>Vectron</title>" in response.read()
        assert f":{node.http_port}/dashboard\n" in node.log()


def test_licenses_of_bundled_packages_are_served(cluster):
    url = f"{cluster.nodes[0].http_url}/dashboard/licenses.html"
    with urllib.request.urlopen(url, timeout=30) as response:
        text = response.read().decode()
    assert "<h2>react " in text and "Permission is hereby granted" in text
    assert "<h2>umap-js " in text, "packages used by web workers must be listed too"


def test_create_a_collection_by_keyboard(page, cluster):
    page.goto("/dashboard#/collections")
    button(page, "New collection").press("Enter")
    expect(page.get_by_label("Name")).to_be_focused()
    page.keyboard.type("notes")
    for text in ("99999", "Dot", "1"):
        page.keyboard.press("Tab")
        page.keyboard.type(text)
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("65535")
    page.get_by_label("Dimension").fill("8")
    page.keyboard.press("Enter")

    expect(page.get_by_role("heading", name="notes")).to_be_visible()
    expect(page.get_by_text("HNSW (fits in memory)")).to_be_visible()
    params = cluster.nodes[1].http("GET", "/collections/notes")[1]["result"]["config"]["params"]
    assert (params["vectors"], params["shard_number"]) == ({"size": 8, "distance": "Dot"}, 1)
    page.get_by_role("tab", name="Overview").press("ArrowRight")
    expect(page.get_by_text("This collection is empty")).to_be_visible()
    page.keyboard.press("ArrowRight")
    expect(page.get_by_text("Too few points")).to_be_visible()


def test_list_browse_export_and_delete_tenants(page, cluster, create_collection):
    points = [{"id": 1, "vector": [n], "shard_key": f"tenant {n:02}"} for n in range(25)]
    settings = {"sharding_method": "custom", "expiry": {"ttl_seconds": 86_400}}
    create_collection("shared", points, vectors={"size": 1, "distance": "Dot"}, **settings)
    page.goto("/dashboard#/collections/shared")
    expect(page.get_by_text("Points expire 86,400 seconds after their last write.")).to_be_visible()

    page.get_by_role("tab", name="Points").click()
    button(page, "Next").click()
    expect(page.get_by_role("cell", name="tenant 24")).to_be_visible()
    page.get_by_label("Tenant", exact=True).fill("tenant 03")
    button(page, "Apply filter").click()
    expect(page.locator("tbody td:nth-child(2)")).to_have_text(["tenant 03"])

    page.get_by_role("tab", name="Tenants").click()
    page.get_by_label("Start at name").fill("tenant 24")
    expect(first_column(page)).to_have_text(["tenant 24"])
    with page.expect_download() as download:
        button(page, "Export").click()
    assert '"shard_key":"tenant 24"' in download.value.path().read_text()
    button(page, "Delete tenant tenant 24").click()
    button(page.get_by_role("dialog"), "Delete").click()
    expect(page.get_by_text("No tenants")).to_be_visible()
    assert cluster.nodes[1].http("GET", "/collections/shared")[1]["result"]["points_count"] == 24


def test_browse_filter_and_find_similar(page, shirts):
    page.goto("/dashboard#/collections")
    page.get_by_role("link", name="shirts").click()
    expect(page.get_by_role("group", name="Points")).to_contain_text("90")
    page.get_by_role("tab", name="Points").click()
    button(page, "Next").click()
    expect(first_column(panel(page, "Page 2"))).to_have_text([str(i) for i in range(20, 40)])

    def apply(text):
        page.get_by_label("Filter").fill(text)
        page.keyboard.press("Enter")

    apply('{"must": [{"key": "price", "range": {"gt": 87}}]}')
    expect(first_column(panel(page, "Page 1"))).to_have_text(["88", "89"])
    apply('{"must": ')
    expect(page.get_by_role("alert")).to_contain_text("The filter is not valid JSON")
    apply("color = green")
    expect(first_column(panel(page, "Page 1"))).to_have_text([str(i) for i in range(1, 60, 3)])
    button(page, "Find similar").first.click()
    similar = first_column(panel(page, "Similar to point 1"))
    expect(similar).to_have_text([str(i) for i in range(4, 62, 3)])


def test_html_in_payloads_is_escaped_and_large_ids_are_exact(page, create_collection):
    script = "<script>window.hacked = 1</script><img src=x onerror='window.hacked = 1'>"
    largest = 2**64 - 1
    points = [
        {
            "id": largest - i,
            "vector": {"text": [i, 0]},
            "payload": {"<b>key</b>": script, "__proto__": {"hacked": 1}},
        }
        for i in range(6)
    ]
    create_collection("hostile", points, vectors={"text": {"size": 2, "distance": "Euclid"}})

    def expect_text(scope):
        expect(scope).to_contain_text(script)
        expect(scope.locator("script, img, b")).to_have_count(0)
        assert page.evaluate("[window.hacked, {}.hacked]") == [None, None]

    page.goto("/dashboard#/collections/hostile/points")
    expect_text(panel(page, "Page 1"))
    button(page, str(largest)).click()
    expect_text(page.get_by_role("dialog"))
    page.keyboard.press("Escape")
    button(page, "Find similar").last.click()
    similar = first_column(panel(page, f"Similar to point {largest}"))
    expect(similar).to_have_text([str(largest - i) for i in range(1, 6)])

    page.get_by_role("tab", name="Projection").click()
    page.get_by_label("Color by").select_option("<b>key</b>")
    expect(page.get_by_role("list", name="Legend")).to_contain_text("<script>")
    page.get_by_role("link", name="Run a query").click()
    button(page, "Run (Ctrl+Enter)").click()
    expect_text(panel(page, "Results"))


def test_long_name_with_special_characters_opens_and_fits_a_narrow_window(page, create_collection):
    name = "R&D #1, 50%2B é+" + "x" * 60
    point = {"id": "0f8fad5b-d9cb-469f-a165-70867728950e", "vector": [0, 0], "payload": {"a": 1}}
    create_collection(urllib.parse.quote(name), [point])
    page.set_viewport_size({"width": 420, "height": 800})
    page.goto("/dashboard#/collections")
    page.get_by_role("link", name=name).click()
    page.get_by_role("tab", name="Points").click()
    page.reload()
    expect(page.get_by_role("heading", name=name)).to_be_visible()
    expect(first_column(panel(page, "Page 1"))).to_have_text([point["id"]])
    assert page.evaluate("document.documentElement.scrollWidth") <= 420
    page.get_by_role("link", name="Run a query").click()
    expect(page.get_by_label("Collection")).to_have_value(name)
    expect(button(page, "Run (Ctrl+Enter)")).to_be_visible()


def test_default_color_field_has_a_few_evenly_distributed_values(page, create_collection):
    points = [
        {"id": i, "vector": [i, 0], "payload": {"rare": i == 0, "key": f"k{i}", "kind": i % 4}}
        for i in range(60)
    ]
    create_collection("skewed", points)
    page.goto("/dashboard#/collections/skewed/projection")
    expect(page.get_by_label("Color by")).to_have_value("kind")


def test_projection_is_colored_by_a_payload_field(page, shirts):
    page.goto("/dashboard#/collections/shirts/projection")
    expect(page.get_by_role("img", name="Projection of 90 points")).to_be_visible()
    legend = page.get_by_role("list", name="Legend").get_by_role("listitem")
    assert sorted(legend.all_text_contents()) == ["blue30", "green30", "red30"]
    page.get_by_label("Color by").select_option("price")
    # Each legend item is a lower bound, directly followed by the number of points (18).
    expect(legend).to_have_text([f"from {low}18" for low in range(0, 90, 18)])


def test_query_shows_results_and_execution_by_shard(page, cluster, shirts):
    page.goto("/dashboard#/query/shirts")
    results = panel(page, "Results")
    run_query(page, '{"query": [40.1, 0], "limit": 3}')
    expect(first_column(results)).to_have_text(["40", "41", "39"])
    shard_ids = sorted(shard["shard_id"] for shard in shards_of(cluster, "shirts"))
    expect(first_column(panel(page, "Execution by shard"))).to_have_text(list(map(str, shard_ids)))
    run_query(page, '{"query": [1, 2, 3]}')
    expect(results.get_by_role("alert")).to_contain_text("dimension")

    examples = page.get_by_label("Example")
    titles = examples.locator("option:enabled").all_text_contents()
    assert "Nearest, with a filter" in titles
    for title in titles:
        examples.select_option(title)
        with page.expect_response("**/points/query") as sent:
            button(page, "Run (Ctrl+Enter)").click()
        assert sent.value.ok and sent.value.json()["result"]["points"], title


def test_recall_measurement_suggests_an_ef(page, noise):
    page.goto("/dashboard#/collections/noise")
    # Indexing gets only the CPU time that other tests leave.
    indexed = page.get_by_role("group", name="Indexed")
    expect(indexed).to_contain_text("100%5,000 vectors", timeout=180_000)
    page.get_by_role("link", name="Run a query").click()
    page.get_by_label("Target recall").select_option("0.95")
    button(page, "Measure recall").click()
    advice = panel(page, "Recall").get_by_text("Suggested")
    suggested = re.search(r'"hnsw_ef": (\d+)', advice.inner_text())[1]
    rows = [row.split("\t") for row in panel(page, "Recall").locator("tbody tr").all_inner_texts()]
    recalls = {ef: float(recall.rstrip("%")) for ef, recall, _ in rows}
    assert recalls["16"] < 95
    assert suggested == next(ef for ef, recall in recalls.items() if recall >= 95)


def test_request_rate_and_latency_follow_the_load(page, cluster, shirts):
    page.goto("/dashboard#/cluster")
    expect(page.get_by_role("group", name="Memory of node")).to_contain_text("MiB")
    with page.expect_response("**/metrics"):
        cluster.nodes[0].http("POST", "/collections/shirts/points/query", {"query": [0, 0]})
    expect(page.get_by_role("group", name="Latency of node")).to_contain_text("p99, median")
    expect(page.get_by_role("group", name="Requests to node")).to_contain_text(re.compile(r"0\.\d"))


def test_move_and_drain_need_confirmation(page, cluster, create_collection):
    create_collection("movable", [{"id": 1, "vector": [0, 0]}], replication_factor=1)

    def nodes_of_shard():
        return [replica["node_id"] for replica in shards_of(cluster, "movable")[0]["replicas"]]

    (source,) = nodes_of_shard()
    target = source % 3 + 1
    page.goto("/dashboard#/cluster")
    dialog = page.get_by_role("dialog")
    row = shard_row(page, shards_of(cluster, "movable")[0])
    row.get_by_role("button", name="Leader").click()
    dialog.get_by_label("Destination").select_option(str(target))
    assert nodes_of_shard() == [source]
    button(dialog, "Move").click()
    expect(row.get_by_role("cell").nth(target - 1)).to_contain_text("Leader")
    expect(row.get_by_role("cell").nth(source - 1)).to_be_empty()
    assert nodes_of_shard() == [target]

    button(page, f"Drain node {target}").click()
    button(dialog, "Cancel").click()
    expect(dialog).to_have_count(0)
    assert "drain" not in str(cluster.nodes[0].admin("status")["workers"]).lower()
    button(page, f"Drain node {target}").click()
    button(dialog, "Drain").click()
    expect(row.get_by_role("cell").nth(target - 1)).to_be_empty()
    assert target not in nodes_of_shard()
    button(page, f"Undrain node {target}").click()
    button(dialog, "Undrain").click()
    expect(button(page, f"Drain node {target}")).to_be_visible()


def test_the_shard_map_shows_read_replicas_and_splits(page, cluster, create_collection):
    points = [{"id": 1, "vector": [0, 0]}]
    create_collection("growing", points, replication_factor=1, read_replicas="all")
    page.goto("/dashboard#/cluster")
    row = shard_row(page, shards_of(cluster, "growing")[0])
    expect(row.get_by_text("Read replica")).to_have_count(2)
    cluster.nodes[0].call("PUT", "/collections/growing/reshard", {"shard_number": 2})
    expect(page.get_by_role("row").filter(has_text="growing / shard")).to_have_count(2)
    expect(row).to_have_count(0)


def test_the_shard_map_shows_a_failover(page, cluster, shirts):
    shard = shards_of(cluster, "shirts")[0]
    victim_id = shard["leader_node_id"]
    victim = cluster.node_of(victim_id)
    survivor = next(node for node in cluster.nodes if node is not victim)
    page.goto(f"{survivor.http_url}/dashboard")
    victim_page = page.context.new_page()
    victim_page.goto(f"{victim.http_url}/dashboard")
    for each in (page, victim_page):
        expect(each.get_by_text("3 of 3 nodes up")).to_be_visible()

    row = shard_row(page, shard)
    victim.kill9()
    try:
        expect(row.get_by_role("cell").nth(victim_id - 1)).to_have_text("Down")
        expect(row).to_contain_text(re.compile("Leader.*degraded"))
        expect(page.get_by_role("log")).to_contain_text(f"Node {victim_id} is down")
        expect(page.get_by_text("2 of 3 nodes up")).to_be_visible()
        # The page loaded from the dead node keeps showing the last cluster state that it received,
        # with links to the other nodes.
        expect(victim_page.get_by_role("alert")).to_contain_text("does not respond")
        expect(victim_page.get_by_role("link", name=f":{survivor.http_port}")).to_be_visible()
    finally:
        cluster.up()
    expect(row).to_contain_text("healthy")
    expect(victim_page.get_by_text("3 of 3 nodes up")).to_be_visible()


def test_a_401_prompts_for_an_api_key(page, shirts):
    def require_key(route):
        if route.request.headers.get("api-key") == "secret":
            route.continue_()
        else:
            route.fulfill(status=401, json={"status": {"error": "a valid API key is required"}})

    page.route("**/collections**", require_key)
    page.goto("/dashboard#/collections")
    dialog = page.get_by_role("dialog", name="Enter an API key")
    dialog.get_by_label("Key", exact=True).fill("wrong")
    page.keyboard.press("Enter")
    expect(dialog).to_contain_text("The server rejected the key")
    dialog.get_by_label("Key", exact=True).fill("secret")
    page.keyboard.press("Enter")
    expect(page.get_by_role("row", name="shirts")).to_contain_text("90")
    page.reload()
    expect(page.get_by_role("row", name="shirts")).to_contain_text("90")


def test_backups_tab_reports_that_the_server_does_not_support_backups(page, shirts):
    responses = [(400, "UNSUPPORTED"), (404, None), (501, None)]

    def reject(route):
        status, reason = responses.pop()
        route.fulfill(status=status, json={"status": {"error": f"no {status}", "reason": reason}})

    page.route("**/snapshots", reject)
    page.goto("/dashboard#/collections/shirts")
    for status in (501, 404, 400):
        page.get_by_role("tab", name="Backups").click()
        # The console's message is directly followed by the server's error, such as "no 501".
        expect(panel(page, "Backups")).to_contain_text(f"not available on this serverno {status}")
        page.get_by_role("tab", name="Overview").click()


def test_backups_use_the_snapshot_routes(page, shirts):
    backups = []

    def serve(route):
        request = route.request
        assert request.headers["api-key"] == "secret"
        if request.method == "POST":
            backups.append({"name": "a.snapshot", "size": 2048})
        elif request.url.endswith("/collections/shirts/snapshots/a.snapshot"):
            if request.method == "GET":
                return route.fulfill(body="archive")
            backups.clear()
        return route.fulfill(json={"result": backups})

    page.route(re.compile("/snapshots"), serve)
    page.add_init_script("sessionStorage.setItem('vectron-api-key', 'secret')")
    page.goto("/dashboard#/collections/shirts/backups")
    button(page, "Create backup").click()
    expect(page.get_by_role("row", name="a.snapshot")).to_contain_text("2 KiB")
    with page.expect_download() as download:
        button(page, "Download").click()
    assert download.value.path().read_text() == "archive"
    button(page, "Delete backup a.snapshot").click()
    button(page.get_by_role("dialog"), "Delete").click()
    expect(page.get_by_text("No backups yet")).to_be_visible()


def test_the_theme_follows_the_system_until_the_user_picks_one(page):
    page.emulate_media(color_scheme="dark")
    page.goto("/dashboard#/collections/missing")
    expect(page.get_by_role("alert")).to_contain_text("missing")
    expect(page.locator("html")).to_have_css("color-scheme", "dark")
    button(page, "Light theme").click()
    page.reload()
    expect(button(page, "Dark theme")).to_be_visible()
    expect(page.locator("html")).to_have_css("color-scheme", "light")
