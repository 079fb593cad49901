"""Searches and changes data in the console, on one node that starts each test empty."""

import contextlib
import itertools

import pytest
from fake_provider import FakeProvider
from locators import button, first_column, panel
from playwright.sync_api import expect

from vectron_tools import local_cluster
from vectron_tools.polling import wait_until


@pytest.fixture(scope="module")
def cluster(binary, tmp_path_factory):
    with contextlib.closing(FakeProvider()) as provider:
        flags = [f"--embedding-model=fake={provider.url}", "--slow-request-ms=0"]
        running = local_cluster.Cluster(binary, tmp_path_factory.mktemp("console"), flags)
        try:
            yield running.up(1)
        finally:
            running.delete()


@pytest.fixture(autouse=True)
def call(cluster):
    """Returns a function that sends a REST request and returns its result."""

    def send(method, path, body=None):
        status, response = cluster.nodes[0].http(method, path, body)
        assert status == 200, response
        return response["result"]

    for collection in send("GET", "/collections")["collections"]:
        send("DELETE", f"/collections/{collection['name']}")
    return send


def points_with(*payloads):
    return [{"id": i, "vector": [i, 0], "payload": p} for i, p in enumerate(payloads, 1)]


def submit(page, label, **fields):
    """Fills in and submits the open dialog, and returns it."""
    dialog = page.get_by_role("dialog")
    for name, value in fields.items():
        dialog.locator(f"[name={name}]").fill(value)
    button(dialog, label).click()
    return dialog


def test_an_empty_server_offers_sample_data_and_each_kind_of_search(page, call):
    def ids_of(**query):
        points = call("POST", "/collections/dishes/points/query", query | {"limit": 20})["points"]
        return [str(point["id"]) for point in points]

    page.goto("/dashboard")
    button(page, "Try it with sample data").click()
    results = panel(page, "Search results")
    expect(first_column(results)).to_have_count(20)

    question = "lime, fish & 100% chili/sauce?"
    page.get_by_role("tab", name="Overview").click()
    page.get_by_role("searchbox").fill(question)
    page.keyboard.press("Enter")
    page.reload()
    expect(page.get_by_role("searchbox")).to_have_value(question)
    dense = {"query": {"text": question}, "using": "text"}
    fields = {"name": 1, "description": 1}
    keyword = {"query": {"text": {"query": question, "fields": fields, "typos": True}}}
    hybrid = {
        "prefetch": [q | {"limit": 100} for q in (dense, keyword)],
        "query": {"fusion": "dbsf"},
    }
    expected = {"Hybrid": ids_of(**hybrid), "Dense": ids_of(**dense), "Keyword": ids_of(**keyword)}
    assert all(a != b for a, b in itertools.combinations(expected.values(), 2))
    for kind, ids in expected.items():
        page.get_by_label("Kind of search").select_option(kind)
        expect(first_column(results)).to_have_text(ids)
    expect(results.locator("tbody tr").first).to_contain_text("Ceviche")
    expect(results.locator("tbody tr").first.locator("mark")).to_have_text(
        ["fish", "lime", "chili"]
    )

    page.get_by_label("Kind of search").select_option("Hybrid")
    page.get_by_label("Filter").fill("minutes > 100")
    page.keyboard.press("Enter")
    expect(first_column(results)).to_have_count(2)

    page.get_by_role("link", name="Run a query").click()
    expect(panel(page, "Request")).to_contain_text(question)
    button(page, "Run (Ctrl+Enter)").click()
    expect(first_column(panel(page, "Results"))).to_have_text(expected["Hybrid"][:10])
    page.go_back()
    page.get_by_role("searchbox").fill("not yet submitted")
    page.get_by_role("link", name="Run a query").click()
    expect(panel(page, "Request")).to_contain_text("not yet submitted")


def test_a_sparse_field_is_searched_unless_a_text_index_can_highlight(page, call):
    call("PUT", "/collections/notes", {"sparse_vectors": {"words": {"modifier": "idf"}}})
    vector = {"words": {"text": "volcanoes", "model": "qdrant/bm25"}}
    point = {"id": 1, "vector": vector, "payload": {"text": "🌋🌋 <b>Volcanoes</b> erupt"}}
    call("PUT", "/collections/notes/points", {"points": [point]})
    page.goto("/dashboard#/collections/notes")
    page.get_by_role("searchbox").fill("volcano")
    page.keyboard.press("Enter")
    results = panel(page, "Search results")
    expect(first_column(results)).to_have_text(["1"])
    index = {"field_name": "text", "field_schema": {"type": "text", "scoring": True}}
    call("PUT", "/collections/notes/index?wait=true", index)
    page.reload()
    expect(results.locator("mark")).to_have_text(["Volcanoes"])
    expect(results).to_contain_text(point["payload"]["text"])


def test_the_search_box_says_what_a_collection_lacks(page, create_collection):
    create_collection("plain")
    page.goto("/dashboard#/collections/plain")
    expect(page.get_by_placeholder("needs a vector field with a model")).to_be_disabled()


def test_the_quick_filter_finds_the_matches_or_reports_an_error(page, create_collection):
    points = points_with(
        {"section": "games", "priority": "optional", "zip": "10115", "size": 1.5},
        {"section": "games", "priority": "extra", "zip": 10115, "at": "2025-06-01T10:00:00Z"},
        {"section": "rock and roll", "priority": "optional", "size": 30, "zip": None},
        {"section": "g++", "a": {"b": True}, "first name": "Ann", "id": 1},
    )
    create_collection("packages", points)
    page.goto("/dashboard#/collections/packages/points")
    cases = {
        "section = games and priority = optional": [1],
        "zip=10115": [1, 2],
        'zip = "10115"': [1],
        "section = 'rock and roll'": [3],
        "size = 1.5 OR section == g++": [1, 4],
        "size >= 30 or section = games and priority != optional": [2, 3],
        "at < 2026-01-01": [2],
        "zip = null": [3],
        "a.b = true": [4],
        "at = 2025-06-01": [2],
        "id = 1": [1, 4],
        "at <= 2025-06-01": [2],
        "ID = 3 or at > 2025-06-01": [3],
        "'first name' = Ann": [4],
        "section = [games]": "has “[games]”",
        "section = rock and roll": "ends without one of",
        "section = games priority = extra": "has “priority” in place of “and” or “or”",
        "section = games, priority = extra": "has “,”",
        "section = gam*": "has “*”",
        "size < large": "needs a number",
        'section = "games': "in place of a value",
    }
    for text, expected in cases.items():
        page.get_by_label("Filter").fill(text)
        page.keyboard.press("Enter")
        if isinstance(expected, str):
            expect(page.get_by_role("alert")).to_contain_text(expected)
        else:
            expect(first_column(page)).to_have_text(list(map(str, expected)))


def test_the_most_common_payload_fields_are_columns(page, create_collection):
    rare = {f"rare{i}": i for i in range(9)}
    create_collection("wide", points_with(rare | {"title": "a"}, {"title": "b"}))
    page.goto("/dashboard#/collections/wide/points")
    expect(page.get_by_role("columnheader")).to_have_text(["ID", "title", *list(rare)[:7]])
    expect(page.locator("tbody td:nth-child(2)")).to_have_text(["a", "b"])
    expect(page.get_by_text("2 more fields")).to_be_visible()


def test_editing_and_deleting_a_point_touch_nothing_else(page, call, create_collection):
    def payloads():
        points = call("POST", "/collections/notes/points/scroll", {})["points"]
        return {point["shard_key"]: point["payload"] for point in points}

    original = {"big": 2**63 - 1, "a.b": 1, "kept": "old", "title": "draft"}
    points = [points_with(original)[0] | {"shard_key": tenant} for tenant in ("ann", "bob")]
    create_collection("notes", points, sharding_method="custom")
    page.goto("/dashboard#/collections/notes/points")
    row = page.get_by_role("row").filter(has_text="bob")
    button(row, "1").click()
    button(page, "Edit").click()
    change = {"points": [1], "shard_key": "bob", "payload": {"kept": "new"}}
    call("POST", "/collections/notes/points/payload", change)
    expect(submit(page, "Save", text="[").get_by_role("alert")).to_contain_text("not valid JSON")
    submit(page, "Save", text=f'{{"big": {2**63 - 2}, "kept": "old", "title": "final"}}')
    expect(row).to_contain_text("final")
    edited = {"big": 2**63 - 2, "kept": "new", "title": "final"}
    assert payloads() == {"ann": original, "bob": edited}

    button(row, "1").click()
    button(page.get_by_role("dialog"), "Delete").click()
    expect(page.get_by_text("This permanently deletes")).to_be_visible()
    assert len(payloads()) == 2
    submit(page, "Delete")
    expect(row).to_have_count(0)
    assert payloads() == {"ann": original}


def test_editing_keeps_floats_that_look_like_integers(page, call, create_collection):
    create_collection("map", points_with({"place": {"lat": 52.0, "page": 1}}))
    page.goto("/dashboard#/collections/map/points")
    button(page, "1").click()
    button(page, "Edit").click()
    text = page.get_by_label("Payload").input_value().replace('"page": 1', '"page": 3.0')
    expect(submit(page, "Save", text=text)).to_have_count(0)
    payload = call("GET", "/collections/map/points/1")["payload"]
    assert repr(payload) == "{'place': {'lat': 52.0, 'page': 3.0}}"


def test_create_and_delete_a_payload_index(page, call, create_collection):
    create_collection("shop", points_with({"price": {"net": 1}}))
    page.goto("/dashboard#/collections/shop")
    button(page, "New index").click()
    page.get_by_label("Type").select_option("integer")
    submit(page, "Create", field_name="price.net")
    expect(first_column(panel(page, "Payload indexes"))).to_have_text(["price.net"])
    schema = call("GET", "/collections/shop")["payload_schema"]
    assert schema["price.net"]["data_type"] == "integer"
    button(page, "Delete index price.net").click()
    expect(submit(page, "Delete")).to_have_count(0)
    assert call("GET", "/collections/shop")["payload_schema"] == {}


def test_an_alias_is_moved_only_on_request(page, call, create_collection):
    for name in ("v1", "v2"):
        create_collection(name)
        page.goto(f"/dashboard#/collections/{name}")
        expect(page.get_by_role("heading", name=name)).to_be_visible()
        button(page, "New alias").click()
        dialog = submit(page, "Create", alias_name="live")
        if name == "v2":
            expect(dialog.get_by_role("alert")).to_contain_text("names the collection v1")
            page.get_by_label("Take it from another collection").check()
            submit(page, "Create")
        expect(first_column(panel(page, "Aliases"))).to_have_text(["live"])
        expect(dialog).to_have_count(0)
        assert call("GET", "/aliases")["aliases"] == [
            {"alias_name": "live", "collection_name": name}
        ]
    page.goto("/dashboard#/collections/live")
    expect(page.get_by_role("heading", name="live")).to_be_visible()
    button(page, "Drop collection").click()
    expect(submit(page, "Drop", typed="live").get_by_role("alert")).to_contain_text("is an alias")
    page.keyboard.press("Escape")
    page.goto("/dashboard#/collections/v2")
    button(page, "Delete alias live").click()
    expect(submit(page, "Delete")).to_have_count(0)
    assert call("GET", "/aliases")["aliases"] == []


def test_drop_a_collection_and_restore_its_backup(page, call, create_collection):
    def count():
        return call("POST", "/collections/shop/points/count", {})["count"]

    create_collection("shop", points_with({}, {}, {}))
    page.goto("/dashboard#/collections/shop/backups")
    button(page, "Create backup").click()
    button(page, "Restore").click()
    call("POST", "/collections/shop/points/delete", {"points": [1]})
    expect(submit(page, "Restore").get_by_role("alert")).to_contain_text("exists")
    assert count() == 2
    page.get_by_label("Replace an existing collection").check()
    expect(submit(page, "Restore")).to_have_count(0)
    assert count() == 3

    button(page, "Drop collection").click()
    expect(submit(page, "Drop", typed="sho").get_by_role("alert")).to_contain_text("not the name")
    assert count() == 3
    submit(page, "Drop", typed="shop")
    expect(page.get_by_text("No collections yet")).to_be_visible()

    page.get_by_role("link", name="Backups").click()
    button(page, "Restore").click()
    submit(page, "Restore", new_name="shop-2")
    expect(page.get_by_role("heading", name="shop-2")).to_be_visible()
    expect(page.get_by_role("group", name="Points")).to_contain_text("3")


def test_clone_rename_undelete_and_purge(page, call, create_collection):
    create_collection("original", points_with({}, {}, {}))
    page.goto("/dashboard#/collections/original")
    for verb, name in (("Clone", "copy"), ("Rename", "renamed")):
        button(page, verb).click()
        submit(page, verb, new_name=name)
        expect(page.get_by_role("heading", name=name, exact=True)).to_be_visible()
    for name in ("original", "renamed"):
        call("DELETE", f"/collections/{name}")

    page.goto("/dashboard#/collections")
    button(page, "Undelete renamed").click()
    expect(submit(page, "Undelete", new_name="back")).to_have_count(0)
    expect(page.get_by_role("row", name="back")).to_contain_text("3")
    button(page, "Purge original").click()
    submit(page, "Purge")
    expect(button(page, "Purge original")).to_have_count(0)


def test_shows_live_recall_and_the_stages_of_a_slow_request(page, call):
    path = "/collections/%22quoted%22"
    call("PUT", path, {"vectors": {"size": 2, "distance": "Euclid"}})
    call("PUT", f"{path}/points", {"points": points_with({}, {})})
    page.goto("/dashboard#/requests")
    recall = panel(page, "Live recall on this node").get_by_role("row", name='"quoted"')

    def search_until_sampled():
        call("POST", f"{path}/points/query", {"query": [1, 0]})
        return recall.count()

    wait_until(search_until_sampled, "a sample", interval_s=0.3)
    expect(recall).to_contain_text("1.000")
    slow = panel(page, "Slow requests to this node").get_by_role("row", name='query "quoted"')
    slow.first.get_by_role("button").click()
    dialog = page.get_by_role("dialog")
    expect(first_column(dialog)).to_have_text(["receive", "search", "merge", "respond"])
    expect(dialog.get_by_role("row", name="search")).to_contain_text("on node 1")
