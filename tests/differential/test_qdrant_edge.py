"""Compares Vectron with Qdrant's embedded engine on random payloads, filters and queries.

Qdrant, with payload indexes, is the reference. Two Vectron collections must agree with it: one
with a single shard and all payload indexes, and one with three shards and only the "required"
indexes, which are those that change what a filter matches.
VECTRON_DIFFERENTIAL_SEEDS="7 8 9" selects other seeds.
"""

import contextlib
import math
import os
import unicodedata

import pytest
from engines import Qdrant, Vectron
from generator import LARGE_INTEGER, OPTIONAL_INDEXES, POINT_COUNT, Generator

SEEDS = [int(seed) for seed in os.environ.get("VECTRON_DIFFERENTIAL_SEEDS", "1 2").split()]
SCROLL_ALL = {"limit": 1000, "with_payload": False}
MULTILINGUAL = {"type": "text", "tokenizer": "multilingual"}

# The intended differences from Qdrant. The tests assert the results of both engines, so they fail
# if a listed difference disappears.
# name: (index, stored value, predicate, whether Vectron matches). Qdrant returns the opposite.
VALUE_DIFFERENCES = {
    # In the next five cases, Qdrant's result depends on whether the field is indexed. With or
    # without an index, Vectron returns the result that Qdrant returns with an index.
    "large integer": (None, LARGE_INTEGER + 1, {"range": {"lte": LARGE_INTEGER}}, False),
    "integral float": (None, 2.0, {"match": {"value": 2}}, True),
    "tokens across an array": (None, ["red", "pear"], {"match": {"text": "red pear"}}, True),
    "text without spaces": (None, "我们使用缓存来加速", {"match": {"text": "缓存"}}, True),
    "location out of range": (
        None,
        {"lat": 10, "lon": 370},
        {"geo_radius": {"center": {"lat": 10, "lon": 10}, "radius": 1000}},
        False,
    ),
    # With an integer index, Qdrant ignores float values of the field. Vectron still matches them.
    "value of another type": ("integer", 1.5, {"range": {"gt": 1}}, True),
    # Qdrant rounds range bounds to doubles, so it matches large integers just outside the range.
    "large bound": ("integer", LARGE_INTEGER, {"range": {"gte": LARGE_INTEGER + 1}}, False),
    # A timestamp with a time zone but no seconds is valid ISO 8601, but Qdrant ignores it.
    "zone without seconds": (None, "2024-03-01T09:00Z", {"range": {"gt": "2024-01-01"}}, True),
    # A location on the edge of a bounding box is inside the box in Vectron, but not in Qdrant.
    "edge of a box": (
        None,
        {"lat": 1, "lon": 1},
        {
            "geo_bounding_box": {
                "top_left": {"lat": 2, "lon": 1},
                "bottom_right": {"lat": 0, "lon": 2},
            }
        },
        True,
    ),
    # Qdrant's multilingual tokenizer drops numbers. It also removes accents, even if ascii_folding
    # is off.
    "multilingual number": (
        MULTILINGUAL,
        "error 404",
        {"match": {"text": "404"}},
        True,
    ),
    "multilingual accent": (
        MULTILINGUAL | {"ascii_folding": False},
        "café",
        {"match": {"text": "cafe"}},
        False,
    ),
    # Qdrant's tokenizer strips the Arabic definite article. In Vectron, only the stemmer does that.
    "Arabic article": (MULTILINGUAL, "الكتاب", {"match": {"text": "كتاب"}}, False),
}

NEAREST = {"query": {"nearest": [0, 0, 0, 0]}, "using": "Euclid", "limit": 2}
# name: (query, Vectron's ids, Qdrant's ids). Point 1 is nearer to the query vector than point 2.
QUERY_DIFFERENCES = {
    # Qdrant fuses distances as if they were similarities, and ranks the farthest point first.
    "dbsf": ({"prefetch": [NEAREST], "query": {"fusion": "dbsf"}, "limit": 2}, [1, 2], [2, 1]),
    # Qdrant concatenates the two `should` lists, so it returns points that match only one filter.
    "should in query and prefetch": (
        NEAREST
        | {
            "prefetch": [NEAREST | {"filter": {"should": [{"has_id": [1]}]}}],
            "filter": {"should": [{"has_id": [2]}]},
        },
        [],
        [1, 2],
    ),
    # With an index, Qdrant misses an empty field if another object of the array has a value.
    "nested is_empty": (
        NEAREST
        | {
            "filter": {
                "must": [
                    {"nested": {"key": "items", "filter": {"must": [{"is_empty": {"key": "v"}}]}}}
                ]
            }
        },
        [1, 2],
        [],
    ),
}


def count_matches(engine, value, predicate):
    """Stores one point with `value`, counts the matches of `predicate`, and closes `engine`."""
    with contextlib.closing(engine):
        engine.write("upsert", {"points": [{"id": 1, "vector": {}, "payload": {"v": value}}]})
        return engine.count({"filter": {"must": [{"key": "v", **predicate}]}})


@pytest.mark.parametrize("name", VALUE_DIFFERENCES)
def test_intended_value_difference(shared_server, tmp_path, name):
    index, value, predicate, matches = VALUE_DIFFERENCES[name]
    indexes = {"v": index} if index else {}
    assert count_matches(Vectron(shared_server, indexes), value, predicate) == matches
    assert count_matches(Qdrant(tmp_path, indexes), value, predicate) == (not matches)


def test_geo_index_finds_a_location_in_a_box_of_almost_all_longitudes(shared_server, tmp_path):
    box = {"top_left": {"lat": 33, "lon": -66.8}, "bottom_right": {"lat": -74, "lon": -68.5}}
    for engine in (Vectron(shared_server, {"v": "geo"}), Qdrant(tmp_path, {"v": "geo"})):
        assert count_matches(engine, {"lat": 1, "lon": 0}, {"geo_bounding_box": box}) == 1, engine


@pytest.mark.parametrize("name", QUERY_DIFFERENCES)
def test_intended_query_difference(shared_server, tmp_path, name):
    body, vectron_result, qdrant_result = QUERY_DIFFERENCES[name]
    indexes = {"items[].v": "integer"}
    points = [
        {"id": i, "vector": {"Euclid": [i, 0, 0, 0]}, "payload": {"items": [{"v": i}, {}]}}
        for i in (1, 2)
    ]
    for engine, ids in (
        (Vectron(shared_server, indexes), vectron_result),
        (Qdrant(tmp_path, indexes), qdrant_result),
    ):
        with contextlib.closing(engine):
            engine.write("upsert", {"points": points})
            assert [point_id for point_id, _ in engine.query(body)] == ids, engine


@pytest.mark.parametrize(
    "area",
    [
        {"geo_radius": {"center": {"lat": 80, "lon": 175}, "radius": 2e6}},
        {
            "geo_bounding_box": {
                "top_left": {"lat": 85, "lon": 170},
                "bottom_right": {"lat": 75, "lon": -160},
            }
        },
    ],
)
def test_locations_out_of_range_match_nothing(shared_server, tmp_path, area):
    inside = {"lat": 80, "lon": 175}
    outside = [{"lat": 80, "lon": 190}, {"lat": 80, "lon": -185}, {"lat": 95, "lon": 0}]
    values = [inside, [outside[0], inside], *outside]
    points = [{"id": i, "vector": {}, "payload": {"v": value}} for i, value in enumerate(values)]
    in_area = {"must": [{"key": "v", **area}]}
    indexes = {"v": "geo"}
    qdrant = Qdrant(tmp_path, indexes)
    for engine in qdrant, Vectron(shared_server, indexes), Vectron(shared_server, {}):
        with contextlib.closing(engine):
            engine.write("upsert", {"points": points})
            assert [row[0] for row in engine.scroll(SCROLL_ALL | {"filter": in_area})] == [0, 1], (
                engine
            )
            # Also test update_filter, which is evaluated on the payloads without using the index.
            cleared = [point | {"payload": {}} for point in points]
            engine.write("upsert", {"points": cleared, "update_filter": in_area})
            assert engine.count({"filter": {"must": [{"is_empty": {"key": "v"}}]}}) == 2, engine


def assert_same_matches(shared_server, tmp_path, indexes, payloads, conditions):
    points = [{"id": i, "vector": {}, "payload": each} for i, each in enumerate(payloads)]
    found = []
    for engine in Qdrant(tmp_path, indexes), Vectron(shared_server, indexes):
        with contextlib.closing(engine):
            engine.write("upsert", {"points": points})
            filters = [{clause: [each]} for each in conditions for clause in ("must", "must_not")]
            found.append(
                [
                    (each, [row[0] for row in engine.scroll(SCROLL_ALL | {"filter": each})])
                    for each in filters
                ]
            )
    assert found[0] == found[1]


def test_the_code_tokenizer_splits_identifiers_as_in_qdrant(shared_server, tmp_path):
    texts = """getUserName get_user_name getusername userName __init__ HTTPServer getURLsFor URLs
        utf8 Vec3D 0xFF_FF 1_000 2dArray OAuth2Token iOS XMLIs ÉtéChaud a.b::c C++""".split()
    texts += ["call getUserName now", "name user get"]
    words = "user name username init http server urls ls vec3 d ff 1000 array auth2 os is chaud c"
    queries = [*texts, *words.split(), "user name", "name now", "call getusername now"]
    assert_same_matches(
        shared_server,
        tmp_path,
        {"v": {"type": "text", "tokenizer": "code", "phrase_matching": True}},
        [{"v": text} for text in texts],
        [{"key": "v", "match": {k: q}} for q in queries for k in ("text", "text_any", "phrase")],
    )


def test_a_nested_index_tests_each_element_as_in_qdrant(shared_server, tmp_path):
    arrays = [[{"t": "red pear"}], [{"t": "red"}, {"t": "pear"}], [{"t": "red"}, {}], []]
    inner = {"must": [{"key": "t", "match": {"text": "red pear"}}]}
    assert_same_matches(
        shared_server,
        tmp_path,
        {"a[].t": {"type": "text", "nested": "a"}},
        [{}] + [{"a": each} for each in arrays],
        [
            {"key": "a[].t", "match": {"text": "red pear"}},
            {"is_empty": {"key": "a[].t"}},
            {"nested": {"key": "a", "filter": inner}},
        ],
    )


# In these sentences, "|" marks a word boundary that is written without a space.
SENTENCES = [
    "서버|가 API|를 호출",
    "학교|에서 Python|으로 공부",
    "ประเทศ|ไทย|มี|กรุงเทพ|เป็น|เมือง|หลวง",
    "ความ|ปลอดภัย|ของ|ระบบ|คอมพิวเตอร์",
    "日本|語|の|文章|を|解析|します",
    "国立|大学|の|研究|所|で|働く",
    "メール|アドレス|と|パスワード|を|入力",
    "コンピューター|ウイルス|に|感染",
    "ＡＩ|と|ﾃﾞｰﾀ",
]


def test_multilingual_finds_every_word_that_qdrant_finds(shared_server, tmp_path):
    texts = [sentence.replace("|", "") for sentence in SENTENCES]
    points = [{"id": i, "vector": {}, "payload": {"v": text}} for i, text in enumerate(texts)]

    def found_by(engine):
        def finds(i, word):
            conditions = [{"has_id": [i]}, {"key": "v", "match": {"text": word}}]
            return engine.count({"filter": {"must": conditions}})

        with contextlib.closing(engine):
            engine.write("upsert", {"points": points})
            return {
                word
                for i, sentence in enumerate(SENTENCES)
                for word in unicodedata.normalize("NFKC", sentence).replace("|", " ").split()
                if finds(i, word)
            }

    vectron_result = found_by(Vectron(shared_server, {"v": MULTILINGUAL}))
    qdrant_result = found_by(Qdrant(tmp_path, {"v": MULTILINGUAL}))
    assert vectron_result >= qdrant_result >= {"API", "ไทย", "語", "アドレス"}
    # Neither engine separates a particle from a Korean word.
    assert "학교" not in vectron_result


@pytest.mark.parametrize(
    ("options", "text", "query"),
    [
        ({"tokenizer": "prefix"}, "학교에서", "학교"),
        ({"stemmer": {"type": "snowball", "language": "arabic"}}, "الكتاب", "كتاب"),
    ],
)
def test_index_options_find_words_with_affixes(shared_server, options, text, query):
    with contextlib.closing(Vectron(shared_server, {"v": MULTILINGUAL | options})) as engine:
        engine.write("upsert", {"points": [{"id": 1, "vector": {}, "payload": {"v": text}}]})
        assert engine.count({"filter": {"must": [{"key": "v", "match": {"text": query}}]}}) == 1


def test_idf_ignores_deleted_points_unlike_qdrant(shared_server, tmp_path):
    term = {"indices": [1], "values": [1]}
    points = [{"id": i, "vector": {"idf": term}, "payload": {}} for i in (1, 2)]
    for engine, count in (Vectron(shared_server, {}), 1), (Qdrant(tmp_path, {}), 2):
        with contextlib.closing(engine):
            engine.write("upsert", {"points": points})
            engine.write("delete", {"filter": {"must": [{"has_id": [2]}]}})
            hits = engine.query({"query": {"nearest": term}, "using": "idf", "limit": 2})
            assert hits == [(1, pytest.approx(math.log(1 + 0.5 / (count + 0.5))))], engine


def full_ranking(qdrant, body):
    """Returns all of Qdrant's hits.

    By default, Qdrant counts deleted points in its IDF statistics. To prevent that, IDF queries get
    a `corpus` filter, which selects the points to count.
    """

    def with_corpus(query):
        if "prefetch" in query:
            query = query | {"prefetch": [*map(with_corpus, query["prefetch"])]}
        corpus = {"must": [{"has_id": list(range(POINT_COUNT))}]}
        is_idf = query.get("using") == "idf"
        return {"params": {"idf": {"corpus": corpus}}} | query if is_idf else query

    return qdrant.query(with_corpus(body) | {"limit": POINT_COUNT})


@pytest.fixture(scope="module", params=SEEDS)
def seed(request):
    return request.param


@pytest.fixture(scope="module")
def engines(shared_server, tmp_path_factory, seed):
    """Yields Qdrant and the two Vectron collections, after applying the same random writes."""
    generate = Generator(seed)
    indexes = OPTIONAL_INDEXES | generate.required_indexes
    opened = [
        Qdrant(tmp_path_factory.mktemp("qdrant"), indexes),
        Vectron(shared_server, indexes),
        Vectron(shared_server, generate.required_indexes, shard_count=3),
    ]
    writes = [
        ("upsert", {"points": [*map(generate.point, range(POINT_COUNT))]}),
        *(generate.write() for _ in range(30)),
    ]
    for engine in opened:
        for kind, body in writes:
            engine.write(kind, body)
    yield opened
    for engine in opened:
        engine.close()


@pytest.fixture
def generate(request):
    """A generator seeded with the test's name and parameters, so that a test can be rerun alone."""
    return Generator(request.node.name)


def check_same(engines, method, body):
    """Asserts that all engines return the same result, and returns it."""
    expected, *results = [getattr(engine, method)(body) for engine in engines]
    for result in results:
        assert result == expected, str(body)
    return expected


def test_filtered_writes_leave_the_same_payloads(engines):
    assert len(check_same(engines, "scroll", SCROLL_ALL | {"with_payload": True})) > POINT_COUNT / 3


def test_filters(engines, generate):
    total = check_same(engines, "count", {})
    # Single conditions come first, because their failures are easier to read.
    filters = [{"must": [generate.condition(depth=0)]} for _ in range(400)]
    filters += [generate.filter() for _ in range(200)]
    counts = [len(check_same(engines, "scroll", SCROLL_ALL | {"filter": each})) for each in filters]
    assert sum(0 < count < total for count in counts) > len(filters) / 2


def test_payload_projections(engines, generate):
    for kind in ["include", "exclude"] * 8:
        with_payload = {kind: generate.payload_paths()}
        check_same(engines, "scroll", {"limit": 30, "with_payload": with_payload})


def test_facets(engines, generate):
    for key in ["keyword", "integer", "bool", "uuid", "items[].keyword"] * 8:
        check_same(
            engines,
            "facet",
            {"key": key, "limit": generate.choice([2, 100]), "filter": generate.filter()},
        )


def test_order_by(engines, generate):
    qdrant, *collections = engines
    for key in ["integer", "float", "datetime"] * 15:
        order = {
            "key": key,
            "direction": generate.choice(["asc", "desc"]),
            "start_from": generate.choice([None, generate.value(key)]),
        }
        body = SCROLL_ALL | {"order_by": order, "filter": generate.filter()}
        sign = 1 if order["direction"] == "asc" else -1
        # Qdrant does not define the order of ties.
        expected = sorted(set(qdrant.scroll(body)), key=lambda row: (sign * row[1], row[0]))
        limit = generate.choice([5, 1000])
        assert check_same(collections, "scroll", body | {"limit": limit}) == expected[:limit], str(
            body
        )


@pytest.mark.parametrize(
    "kind",
    [
        "nearest",
        "best_score",
        "sum_scores",
        "discover",
        "context",
        "feedback",
        "idf",
        "mmr",
        "sparse_mmr",
        "rescore",
        "rrf",
        "dbsf",
        "formula",
    ],
)
def test_queries(engines, generate, kind):
    qdrant, *collections = engines
    for _ in range(30):
        body = generate.query(kind)
        ranking = full_ranking(qdrant, body)
        offset = generate.choice([0, 0, 3])
        expected = [score for _, score in ranking[offset : offset + body["limit"]]]
        for collection in collections:
            hits = dict(collection.query(body | {"offset": offset}))
            # Tied points may be ordered differently, so do not compare the order of the ids. Check
            # that each rank has the same score as in Qdrant, and that each point does too.
            scores = pytest.approx(list(hits.values()), rel=1e-4, abs=1e-4)
            assert expected == scores, str(body)
            assert [dict(ranking).get(point_id) for point_id in hits] == scores, str(body)


def test_groups_follow_the_ranking(engines, generate):
    qdrant, *collections = engines
    payloads = {row[0]: row[2] for row in qdrant.scroll(SCROLL_ALL | {"with_payload": True})}
    for kind in ["nearest", "rescore", "mmr"] * 10:
        body = generate.query(kind)
        key, size = generate.choice(["keyword", "integer"]), generate.randint(1, 4)
        groups = {}
        for point_id, _ in full_ranking(qdrant, body):
            values = payloads[point_id].get(key)
            for value in dict.fromkeys(values if isinstance(values, list) else [values]):
                groups.setdefault(value, []).append(point_id)
        expected = [(value, ids[:size]) for value, ids in groups.items() if value is not None]
        body |= {"group_by": key, "group_size": size}
        assert check_same(collections, "groups", body) == expected[: body["limit"]], str(body)
