"""Vectron and Qdrant's embedded engine behind one interface. Requests are REST bodies."""

import uuid

import numpy
import qdrant_edge as edge

DIMENSION = 4
METRICS = ("Cosine", "Dot", "Euclid", "Manhattan")  # also the names of the dense vector fields
MULTIVECTORS = {"multi" + metric: metric for metric in METRICS}
SPARSE = ("sparse", "idf")  # the names of the sparse vector fields
VECTORS = (*METRICS, *MULTIVECTORS, *SPARSE)  # the names of all vector fields
SPARSE_DIMENSION = 12
# Qdrant's embedded engine does not support MMR (maximal marginal relevance) on sparse vectors. As a
# workaround, the Qdrant class below stores a dense copy of the "sparse" vector field under this
# name, and runs MMR queries on that copy.
DENSE_COPY = "sparse_as_dense"


class Vectron:
    def __init__(self, server, indexes, shard_count=1):
        self._server = server
        self._path = f"/collections/{uuid.uuid4().hex}"
        dense = {name: {"size": DIMENSION, "distance": name} for name in METRICS}
        multi = {
            name: dense[metric] | {"multivector_config": {"comparator": "max_sim"}}
            for name, metric in MULTIVECTORS.items()
        }
        self._call(
            "",
            {
                "vectors": dense | multi,
                "sparse_vectors": {"sparse": {}, "idf": {"modifier": "idf"}},
                "shard_number": shard_count,
            },
            "PUT",
        )
        for field, schema in indexes.items():
            self._call("/index", {"field_name": field, "field_schema": schema}, "PUT")

    def _call(self, route, body, method="POST"):
        status, response = self._server.http(method, self._path + route, body)
        assert status == 200, (response, body)
        return response["result"]

    def close(self):
        self._call("", None, "DELETE")

    def write(self, kind, body):
        self._call("/points/batch", {"operations": [{kind: body}]})

    def scroll(self, body):
        """Returns a list of (id, order value, payload)."""
        return [
            (point["id"], point.get("order_value"), point.get("payload"))
            for point in self._call("/points/scroll", body)["points"]
        ]

    def count(self, body):
        return self._call("/points/count", body)["count"]

    def facet(self, body):
        return [(hit["value"], hit["count"]) for hit in self._call("/facet", body)["hits"]]

    def query(self, body):
        return [(hit["id"], hit["score"]) for hit in self._call("/points/query", body)["points"]]

    def groups(self, body):
        """Returns a list of (group value, point ids).

        The Qdrant class lacks this method, because the embedded engine has no grouping API.
        """
        return [
            (group["id"], [hit["id"] for hit in group["hits"]])
            for group in self._call("/points/query/groups", body)["groups"]
        ]


class Qdrant:
    def __init__(self, directory, indexes):
        def params(metric, **options):
            return edge.EdgeVectorParams(DIMENSION, getattr(edge.Distance, metric), **options)

        max_sim = edge.MultiVectorConfig(edge.MultiVectorComparator.MaxSim)
        dense = {name: params(name) for name in METRICS}
        dense[DENSE_COPY] = edge.EdgeVectorParams(SPARSE_DIMENSION, edge.Distance.Dot)
        multi = {
            name: params(metric, multivector_config=max_sim)
            for name, metric in MULTIVECTORS.items()
        }
        sparse = {
            "sparse": edge.EdgeSparseVectorParams(),
            "idf": edge.EdgeSparseVectorParams(modifier=edge.Modifier.Idf),
        }
        self._shard = edge.EdgeShard.create(
            str(directory), edge.EdgeConfig(vectors=dense | multi, sparse_vectors=sparse)
        )
        for field, schema in indexes.items():
            self._shard.update(edge.UpdateOperation.create_field_index(field, _schema(schema)))

    def close(self):
        self._shard.close()

    def write(self, kind, body):
        self._shard.update(_operation(kind, body))

    def scroll(self, body):
        points, _ = self._shard.scroll(edge.ScrollRequest(**_arguments(body)))
        return [(point.id, point.order_value, point.payload) for point in points]

    def count(self, body):
        return self._shard.count(edge.CountRequest(**_arguments(body)))

    def facet(self, body):
        hits = self._shard.facet(edge.FacetRequest(exact=True, **_arguments(body)))
        return [(hit.value, hit.count) for hit in hits if hit.count > 0]

    def query(self, body):
        if "mmr" in body["query"] and body["using"] == "sparse":
            vector, mmr = body["query"]["nearest"], body["query"]["mmr"]
            candidates = body | {"query": {"nearest": vector}, "limit": mmr["candidates_limit"]}
            body = {
                "prefetch": [candidates],
                "query": {"nearest": _to_dense(vector), "mmr": mmr},
                "using": DENSE_COPY,
                "limit": body["limit"],
            }
        hits = self._shard.query(edge.QueryRequest(**_arguments(body)))
        return [(hit.id, hit.score) for hit in hits]


def _schema(schema):
    if isinstance(schema, str):
        return getattr(edge.PayloadSchemaType, schema.title())
    options = {key: value for key, value in schema.items() if key != "type"}
    options["tokenizer"] = getattr(edge.TokenizerType, options.get("tokenizer", "word").title())
    if "stemmer" in options:
        language = options["stemmer"]["language"].title()
        options["stemmer"] = edge.SnowballParams(getattr(edge.SnowballLanguage, language))
    if "stopwords" in options:
        options["stopwords"] = edge.StopwordsSet(custom=set(options["stopwords"]["custom"]))
    return edge.TextIndexParams(**options)


def _to_dense(sparse):
    values = dict(zip(sparse["indices"], sparse["values"], strict=True))
    return [values.get(index, 0.0) for index in range(SPARSE_DIMENSION)]


def _point(point):
    vectors = {name: _vector(vector) for name, vector in point["vector"].items()}
    if "sparse" in vectors:
        vectors[DENSE_COPY] = _to_dense(point["vector"]["sparse"])
    return edge.Point(point["id"], vectors, point["payload"])


def _operation(kind, body):
    make = edge.UpdateOperation
    if kind == "upsert":
        points = [*map(_point, body["points"])]
        condition = _filter(body["update_filter"]) if "update_filter" in body else None
        return make.upsert_points(points, condition)
    if kind == "set_payload":
        return make.set_payload_by_filter(_filter(body["filter"]), body["payload"], body.get("key"))
    if kind == "delete_payload":
        return make.delete_payload_by_filter(_filter(body["filter"]), body["keys"])
    assert kind == "delete"
    return make.delete_points_by_filter(_filter(body["filter"]))


def _arguments(body):
    arguments = dict(body)
    if "filter" in body:
        arguments["filter"] = _filter(body["filter"])
    if isinstance(body.get("with_payload"), dict):
        [(kind, paths)] = body["with_payload"].items()
        arguments["with_payload"] = getattr(edge.PayloadSelector, kind.title())(paths)
    if order := body.get("order_by"):
        direction = getattr(edge.Direction, order["direction"].title())
        arguments["order_by"] = edge.OrderBy(order["key"], direction, order.get("start_from"))
    if "query" in body:
        arguments["query"] = _query(body["query"], arguments.pop("using", None))
    if "params" in body:
        corpus = _filter(body["params"]["idf"]["corpus"])
        arguments["params"] = edge.SearchParams(idf=edge.IdfParams(corpus))
    if "prefetch" in body:
        arguments["prefetches"] = [
            edge.Prefetch(**_arguments(prefetch)) for prefetch in arguments.pop("prefetch")
        ]
    return arguments


def _vector(vector):
    return edge.SparseVector(**vector) if isinstance(vector, dict) else vector


def _pairs(pairs):
    return [
        edge.ContextPair(_vector(pair["positive"]), _vector(pair["negative"])) for pair in pairs
    ]


def _query(query, using):
    match query:
        case {"nearest": vector, "mmr": mmr}:
            return edge.Mmr(_vector(vector), 1 - mmr["diversity"], mmr["candidates_limit"], using)
        case {"nearest": vector}:
            return edge.Query.Nearest(_vector(vector), using)
        case {"recommend": {"positive": positive, "negative": negative, "strategy": strategy}}:
            examples = edge.RecommendQuery([*map(_vector, positive)], [*map(_vector, negative)])
            return getattr(edge.Query, "Recommend" + _camel_case(strategy))(examples, using)
        case {"discover": {"target": target, "context": pairs}}:
            return edge.Query.Discover(edge.DiscoverQuery(_vector(target), _pairs(pairs)), using)
        case {"context": pairs}:
            return edge.Query.Context(edge.ContextQuery(_pairs(pairs)), using)
        case {"relevance_feedback": {"target": target, "feedback": items, "strategy": strategy}}:
            feedback = edge.FeedbackNaiveQuery(
                _vector(target),
                [edge.FeedbackItem(_vector(item["example"]), item["score"]) for item in items],
                edge.NaiveFeedbackStrategy(**strategy["naive"]),
            )
            return edge.Query.FeedbackNaive(feedback, using)
        case {"rrf": options}:
            return edge.Fusion.Rrf(**options)
        case {"fusion": "dbsf"}:
            return edge.Fusion.Dbsf()
        case {"formula": {"sum": [variable, condition]}}:
            expression = edge.Expression
            return edge.Formula(
                expression.Sum(
                    [expression.Variable(variable), expression.Condition(_condition(condition))]
                )
            )
    raise ValueError(query)


def _filter(body):
    clauses = {
        name: [*map(_condition, body[name])]
        for name in ("must", "should", "must_not")
        if name in body
    }
    if min_should := body.get("min_should"):
        clauses["min_should"] = edge.MinShould(
            [*map(_condition, min_should["conditions"])], min_should["min_count"]
        )
    return edge.Filter(**clauses)


def _condition(condition):
    match condition:
        case {"key": key, **predicates}:
            return edge.FieldCondition(
                key, **{name: _predicate(name, predicates[name]) for name in predicates}
            )
        case {"is_empty": {"key": key}}:
            return edge.IsEmptyCondition(key)
        case {"is_null": {"key": key}}:
            return edge.IsNullCondition(key)
        case {"has_id": ids}:
            return edge.HasIdCondition(set(ids))
        case {"has_vector": name}:
            return edge.HasVectorCondition(name)
        case {"nested": {"key": key, "filter": inner}}:
            return edge.NestedCondition(key, _filter(inner))
    return _filter(condition)


def _predicate(name, predicate):
    match name:
        case "match":
            [(kind, value)] = predicate.items()
            if isinstance(value, bool):
                value = numpy.bool_(value)  # the binding would read True as the integer 1
            return getattr(edge, "Match" + _camel_case(kind))(value)
        case "range":
            is_datetime = any(isinstance(bound, str) for bound in predicate.values())
            return (edge.RangeDateTime if is_datetime else edge.RangeFloat)(**predicate)
        case "values_count":
            return edge.ValuesCount(**predicate)
        case "geo_radius":
            return edge.GeoRadius(edge.GeoPoint(**predicate["center"]), predicate["radius"])
        case "geo_bounding_box":
            return edge.GeoBoundingBox(
                **{key: edge.GeoPoint(**at) for key, at in predicate.items()}
            )
        case "geo_polygon":
            return edge.GeoPolygon([edge.GeoPoint(**at) for at in predicate["exterior"]["points"]])
    raise ValueError(name)


def _camel_case(name):
    return name.title().replace("_", "")
