"""Seeded random points, filters and queries for the tests that compare Vectron with Qdrant.

Values are drawn from small sets, so that filter conditions often match stored values. Inputs on
which Vectron intentionally differs from Qdrant (listed in test_qdrant_edge.py) are not generated.
"""

import datetime
import random
import uuid

from engines import DIMENSION, METRICS, MULTIVECTORS, SPARSE, SPARSE_DIMENSION, VECTORS

POINT_COUNT = 100
LARGE_INTEGER = 1_800_000_000_000_000_000
WORDS = (
    "red Red pear pears apple running runs the a café CAFÉ cafe über Straße мир Мир "
    "it's x-ray 42 3.14 snake_case"
).split()
CHINESE_WORDS = "缓存 内存 线程 日志 集群 算法 网络 学生".split()

# Vectron must return the same results with and without these payload indexes.
OPTIONAL_INDEXES = {
    "keyword": "keyword",
    "integer": "integer",
    "float": "float",
    "bool": "bool",
    "geo": "geo",
    "datetime": "datetime",
    "text": {"type": "text", "phrase_matching": True},
    "items[].keyword": "keyword",
}


class Generator(random.Random):
    def __init__(self, seed):
        super().__init__(seed)
        # These indexes change which values a condition matches, so every collection needs them.
        self.required_indexes = {
            "uuid": "uuid",
            "chinese": {"type": "text", "tokenizer": "multilingual", "min_token_len": 2},
            **{name: self._text_index(name) for name in ("word", "whitespace", "prefix")},
        }
        self._fields = [
            name for name in (*OPTIONAL_INDEXES, *self.required_indexes, "mixed") if "." not in name
        ]

    def _list_of(self, make, low, high):
        return [make() for _ in range(self.randint(low, high))]

    def _subset(self, options):
        return {key: value for key, value in options.items() if self.random() < 0.5}

    def _text_index(self, tokenizer):
        return {"type": "text", "tokenizer": tokenizer, "phrase_matching": True} | self._subset(
            {
                "lowercase": False,
                "ascii_folding": True,
                "min_token_len": 2,
                "max_token_len": 5,
                "stopwords": {"custom": ["the", "a"]},
                "stemmer": {"type": "snowball", "language": "english"},
            }
        )

    def value(self, field):
        match field:
            case "keyword":
                return self.choice(["", "a", "A", "ab", "b a", "é", "1", 'q"\\'])
            case "integer":
                return self.choice([0, 0, LARGE_INTEGER, -LARGE_INTEGER, 2**53]) + self.randint(
                    -2, 2
                )
            case "float":
                return self.choice([self.randint(-3, 3), self.randint(-9, 9) / 10, 1e30])
            case "bool":
                return self.random() < 0.5
            case "geo":
                # Qdrant does not preserve the last digit of a full-precision float.
                return {
                    "lat": round(self.uniform(-80, 80), 8),
                    "lon": round(self.uniform(-180, 180), 8),
                }
            case "datetime":
                return self._datetime()
            case "uuid":
                value = uuid.UUID(int=0xABCDEF << self.randrange(4))
                return self.choice(
                    [str(value), str(value).upper(), value.hex, value.urn, f"{{{value}}}"]
                )
            case "chinese":
                return "，".join(self.sample(CHINESE_WORDS, self.randint(1, 2)))
            case "mixed":
                return self.choice([None, 1, 2, 1.5, True, "1", "a", {}, {"a": 1}, [1], []])
        return self.choice([" ", ", "]).join(self.choices(WORDS, k=self.randint(1, 4)))

    def _datetime(self):
        zone = datetime.timezone(datetime.timedelta(hours=self.choice([0, 0, 9, -3.5])))
        time = datetime.datetime(
            self.choice([1969, 2024]),
            3,
            self.randint(1, 2),
            microsecond=self.randrange(3),
            tzinfo=datetime.UTC,
        )
        return time.astimezone(zone).strftime(
            "%Y-%m-%d"
            + self.choice(
                [
                    "",
                    " %H:%M",
                    "T%H:%M",
                    " %H:%M:%S",
                    "T%H:%M:%S.%f",
                    "T%H:%M:%S.%f%z",
                    " %H:%M:%S %z",
                    "t%H:%M:%Sz",
                    "T%H:%M:%S.%f999Z",
                    " %H:%M:%S UTC",
                    "T%H:%M:%S+01",
                    "T%H:%M:%S-01:30",
                ]
            )
        )

    def _object(self, fields):
        def stored(field):
            shapes = [self.value(field), self._list_of(lambda: self.value(field), 0, 3), None]
            return self.choices(shapes, weights=[6, 3, 1])[0]

        return {field: stored(field) for field in fields if self.random() < 0.85}

    def _vector(self, using):
        if using in METRICS:
            return [self.gauss(0, 1) for _ in range(DIMENSION)]
        if using in MULTIVECTORS:
            return self._list_of(lambda: self._vector(MULTIVECTORS[using]), 1, 3)
        indices = sorted(self.sample(range(SPARSE_DIMENSION), self.randint(1, 3)))
        return {"indices": indices, "values": [self.uniform(0.1, 2) for _ in indices]}

    def point(self, point_id):
        items = self._list_of(lambda: self._object(["keyword", "float", "mixed"]), 0, 3)
        names = self.sample(VECTORS, len(VECTORS) - self.randint(0, 2))
        return {
            "id": point_id,
            "vector": {name: self._vector(name) for name in names},
            "payload": self._object(self._fields) | {"items": items},
        }

    def _bounds(self, make):
        names = self.choice([["gt"], ["gte"], ["lt"], ["lte"], ["gt", "lte"], ["gte", "lt"]])
        return {name: make() for name in names}

    def _match(self, make):
        kind = self.choice(["value", "any", "except"])
        return {"match": {kind: make() if kind == "value" else self._list_of(make, 1, 3)}}

    def _area(self):
        a, b, c = sorted(self._list_of(lambda: self.value("geo"), 3, 3), key=lambda at: -at["lat"])
        c["lon"] = (a["lon"] + self.uniform(10, 200) + 180) % 360 - 180
        return self.choice(
            [
                {"geo_radius": {"center": b, "radius": self.uniform(1e5, 9e6)}},
                {"geo_bounding_box": {"top_left": a, "bottom_right": c}},
                {"geo_polygon": {"exterior": {"points": [a, b, c, a]}}},
            ]
        )

    def _predicate(self, field):
        def make():
            return self.value(field)

        match field:
            case "keyword" if self.random() < 0.3:
                return {"match": {self.choice(["prefix", "substring"]): make()}}
            case "integer" if self.random() < 0.5:
                return {"range": self._bounds(lambda: float(make()) + self.choice([0, 0.5]))}
            case "keyword" | "integer" | "uuid":
                return self._match(make)
            case "float" | "datetime":
                return {"range": self._bounds(make)}
            case "bool":
                return {"match": {"value": make()}}
            case "geo":
                return self._area()
            case "chinese":
                return {"match": {self.choice(["text", "text_any"]): make()}}
            case "mixed":
                return self._predicate(self.choice(["keyword", "integer", "float", "bool"]))
        words = self._list_of(lambda: self.choice(WORDS)[: self.choice([3, None, None])], 1, 2)
        return {"match": {self.choice(["text", "text_any", "phrase"]): " ".join(words)}}

    def _field_condition(self, keys):
        key = self.choice(keys)
        if self.random() < 0.8:
            return {"key": key, **self._predicate(key.split(".")[-1])}
        return self.choice(
            [
                {"is_empty": {"key": key}},
                {"is_null": {"key": key}},
                {"key": key, "values_count": self._bounds(lambda: self.randrange(4))},
            ]
        )

    def _clauses(self, make):
        names = self.sample(["must", "should", "must_not", "min_should"], self.choice([1, 1, 2]))
        return {
            name: {"conditions": self._list_of(make, 3, 4), "min_count": 2}
            if name == "min_should"
            else self._list_of(make, 1, 2)
            for name in names
        }

    def condition(self, depth=1):
        match self.randrange(20):
            case 0:
                return {"has_id": self.sample(range(POINT_COUNT), 30)}
            case 1:
                return {"has_vector": self.choice(VECTORS)}
            case 2 | 3:
                inner = self._clauses(lambda: self._field_condition(["float", "mixed"]))
                return {"nested": {"key": "items", "filter": inner}}
            case 4 | 5 if depth > 0:
                return self.filter(depth - 1)
        return self._field_condition([*self._fields, "items[].keyword", "items[1].float"])

    def filter(self, depth=1):
        return self._clauses(lambda: self.condition(depth))

    def payload_paths(self):
        return self.sample(
            [
                "integer",
                "uuid",
                "mixed.a",
                "items[].float",
                "items[].mixed.a",
                "new",
                "new.inner.integer",
                "missing",
            ],
            2,
        )

    def write(self):
        """Returns a random write as (operation name, request body)."""
        ids = self.sample(range(POINT_COUNT), 15)
        selection = {"filter": {"must": [{"has_id": ids}, self.filter()]}}
        field = self.choice(self._fields)
        return self.choice(
            [
                ("upsert", {"points": [*map(self.point, ids)], "update_filter": self.filter()}),
                ("set_payload", selection | {"payload": {field: self.value(field)}}),
                (
                    "set_payload",
                    selection
                    | {
                        "payload": {"integer": self.value("integer")},
                        "key": self.choice(["mixed", "items[0]", "new.inner"]),
                    },
                ),
                ("delete_payload", selection | {"keys": self.payload_paths()}),
                ("delete", selection),
            ]
        )

    def nearest(self, names=VECTORS):
        """Returns a nearest-neighbor query on one of the vector fields in `names`."""
        using = self.choice(names)
        # The filter is wrapped in `must`, so that Qdrant intersects it with the filters of any
        # `prefetch` subqueries.
        options = {"filter": {"must": [self.filter()]}}
        if using == "idf":
            options["params"] = {"idf": {"corpus": self.filter()}}
        return self._subset(options) | {
            "query": {"nearest": self._vector(using)},
            "using": using,
            "limit": self.randint(1, 20),
        }

    def query(self, kind):
        # Qdrant's embedded engine cannot run MMR (maximal marginal relevance) on sparse vectors, so
        # engines.py runs it on a dense copy of them. The copy has no IDF weights, so "sparse_mmr"
        # queries never use the "idf" vector field.
        names = {"mmr": (*METRICS, *MULTIVECTORS), "sparse_mmr": ["sparse"], "idf": ["idf"]}
        body = self.nearest(names.get(kind, VECTORS))

        def vector():
            return self._vector(body["using"])

        pairs = self._list_of(lambda: {"positive": vector(), "negative": vector()}, 1, 2)
        match kind:
            case "nearest" | "idf":
                return body | self._subset({"score_threshold": self.uniform(0, 2)})
            case "best_score" | "sum_scores":
                return body | {
                    "query": {
                        "recommend": {
                            "positive": self._list_of(vector, 1, 2),
                            "negative": self._list_of(vector, 0, 2),
                            "strategy": kind,
                        }
                    }
                }
            case "discover":
                return body | {"query": {"discover": {"target": vector(), "context": pairs}}}
            case "context":
                return body | {"query": {"context": pairs}}
            case "feedback":
                items = self._list_of(
                    lambda: {"example": vector(), "score": self.randrange(4) / 3}, 1, 4
                )
                strategy = {"naive": {name: self.uniform(0.2, 2) for name in "abc"}}
                feedback = {"target": vector(), "feedback": items, "strategy": strategy}
                return body | {"query": {"relevance_feedback": feedback}}
            case "mmr" | "sparse_mmr":
                mmr = {"diversity": self.uniform(0.1, 0.9), "candidates_limit": self.randint(1, 40)}
                return body | {"query": body["query"] | {"mmr": mmr}}
            case "rescore":
                return body | {"prefetch": self._list_of(self.nearest, 1, 2)}
        del body["using"]
        names = ("Cosine", "Dot", "multiDot", *SPARSE) if kind == "dbsf" else VECTORS
        return body | {
            "prefetch": [self.nearest(names), self.nearest(names)],
            "query": {
                "rrf": {"rrf": {"k": self.choice([2, 60])} | self._subset({"weights": [1, 2.5]})},
                "dbsf": {"fusion": "dbsf"},
                "formula": {"formula": {"sum": ["$score", self._field_condition(self._fields)]}},
            }[kind],
        }
