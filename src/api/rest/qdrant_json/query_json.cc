#include "api/rest/qdrant_json/query_json.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "api/rest/qdrant_json/message_json.h"
#include "api/rest/qdrant_json/order_json.h"
#include "api/rest/qdrant_json/query_kinds.h"
#include "api/rest/qdrant_json/query_vector.h"
#include "api/rest/qdrant_json/text_json.h"
#include "api/rest/qdrant_json/vector_json.h"
#include "model/select.h"

namespace vectron::api::rest {
namespace {

using Kind = JsonReader::Kind;

// Reads "idf", which selects the points that IDF is computed over: "global" or {"corpus":FILTER}.
Status ReadIdf(JsonReader* json, FilterRef* corpus) {
  if (json->TryReadNull()) return OkStatus();
  if (json->Peek() == Kind::kString) {
    std::string name;
    VECTRON_RETURN_IF_ERROR(json->ReadString(&name));
    if (name == "global") return OkStatus();
    return json->Error("expected 'global' or an object with a 'corpus' filter");
  }
  return json->ReadObject([&](std::string_view key) {
    return key == "corpus" ? ReadFilter(json, corpus) : json->UnknownField(key);
  });
}

Status ReadParams(JsonReader* json, gateway::QueryTree* tree) {
  if (json->TryReadNull()) return OkStatus();
  return json->ReadObject([&](std::string_view key) -> Status {
    if (key == "indexed_only" || key == "acorn") return SkipIgnoredValue(json);
    if (key == "max_sparse_dims") return ReadUint32(json, 1, UINT32_MAX, &tree->sparse_values_max);
    if (key == "idf") return ReadIdf(json, &tree->idf_corpus);
    return ReadMessageField(json, key, &tree->params, "params.");
  });
}

// Reads the last hit of the previous page, {"score":..., "id":..., "shard_key":...}. This is a
// Vectron extension.
Status ReadAfter(JsonReader* json, gateway::QueryTree* tree) {
  if (json->TryReadNull()) return OkStatus();
  SearchQuery::Hit& after = tree->after.emplace(SearchQuery::Hit{});
  bool has_score = false;
  bool has_id = false;
  std::string tenant;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key == "shard_key") return json->TryReadNull() ? OkStatus() : ReadTenant(json, &tenant);
    if (key == "score") {
      has_score = true;
      return json->ReadFloat(&after.score);
    }
    if (key != "id") return json->UnknownField(key);
    has_id = true;
    return ReadPointId(json, &after.id);
  }));
  after.id = after.id.WithTenant(tenant);
  return has_score && has_id ? OkStatus()
                             : json->Error("expected the 'score' and the 'id' of a hit");
}

// Reads the "vector" of a /points/search request: a dense or sparse query vector, optionally with
// the name of the vector field to search.
Status ReadSearchVector(JsonReader* json, gateway::QueryTree* tree) {
  gateway::VectorInput& input = tree->query.emplace<gateway::NearestQuery>().vector;
  const auto read_dense = [&] {
    return ExplainBareText(json, json->ReadFloats(&input.emplace<QueryVector>().values));
  };
  if (json->Peek() != Kind::kObject) return read_dense();
  bool has_vector = false;
  VectorObjectParser object(TextRole::kQuery);
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    Status status;
    if (object.TryRead(json, key, &status)) return status;
    if (key == "name") return json->ReadString(&tree->vector_name);
    if (key != "vector") return json->UnknownField(key);
    has_vector = true;
    return json->Peek() == Kind::kObject ? ReadVectorInput(json, &input) : read_dense();
  }));
  if (has_vector) return OkStatus();
  if (object.empty()) return json->Error("'vector' is missing");
  VECTRON_ASSIGN_OR_RETURN(NamedVector vector, object.Finish(json));
  input = ToVectorInput(std::move(vector));
  return OkStatus();
}

// Reads the queries of one request.
class QueryReader {
 public:
  // Reads the value of a JSON key that is specific to one endpoint. Returns false for other keys.
  using TryReadExtra = std::function<bool(std::string_view key, Status* status)>;

  QueryReader(JsonReader* json, TryReadExtra try_read_extra = nullptr)
      : json_(json), try_read_extra_(std::move(try_read_extra)) {}

  // Reads a query object. The reader must be positioned at its opening brace.
  Status ReadQuery(ParsedQuery* query) {
    prefetch_count_ = 0;
    return ReadRequest(query, [&](std::string_view key, Status* status) {
      if (key == "highlight") {
        *status = ReadHighlightOptions(json_, &query->tree.highlight);
        return true;
      }
      if (key != "with_prefetch_scores") return TryReadQueryTreeKey(key, &query->tree, status);
      *status = json_->TryReadNull() ? OkStatus()
                                     : json_->ReadBool(&query->tree.reports_prefetch_results);
      return true;
    });
  }

  Status ReadSearch(ParsedQuery* query) {
    bool has_vector = false;
    bool has_limit = false;
    VECTRON_RETURN_IF_ERROR(ReadRequest(query, [&](std::string_view key, Status* status) {
      has_limit |= (key == "limit" || key == "top") && json_->Peek() != Kind::kNull;
      if (key == "top") return TryReadCommon("limit", query, status);
      if (key != "vector") return false;
      has_vector = true;
      *status = ReadSearchVector(json_, &query->tree);
      return true;
    }));
    if (!has_vector) return json_->Error("'vector' is missing");
    return has_limit ? OkStatus() : json_->Error("'limit' is missing");
  }

  Status ReadRecommend(ParsedQuery* query) {
    auto& recommend = query->tree.query.emplace<gateway::RecommendQuery>();
    VECTRON_RETURN_IF_ERROR(ReadRequest(query, [&](std::string_view key, Status* status) {
      return TryReadRecommend(json_, key, &recommend, status) ||
             TryReadUsingOrLookupFrom(key, &query->tree, status);
    }));
    return CheckHasExamples(*json_, recommend);
  }

  Status ReadDiscover(ParsedQuery* query) {
    gateway::DiscoverQuery discover;
    bool has_target = false;
    VECTRON_RETURN_IF_ERROR(ReadRequest(query, [&](std::string_view key, Status* status) {
      if (key == "target") {
        has_target = !json_->TryReadNull();
        *status = has_target ? ReadVectorInput(json_, &discover.target) : OkStatus();
      } else if (key == "context") {
        *status = ReadContextPairs(json_, &discover.pairs);
      } else {
        return TryReadUsingOrLookupFrom(key, &query->tree, status);
      }
      return true;
    }));
    if (has_target) {
      query->tree.query = std::move(discover);
    } else if (discover.pairs.empty()) {
      return json_->Error("'target' or 'context' is missing");
    } else {
      query->tree.query = gateway::ContextQuery{std::move(discover.pairs)};
    }
    return OkStatus();
  }

  // Reads the value of a key that all top-level requests accept. Returns false for other keys.
  bool TryReadCommon(std::string_view key, ParsedQuery* query, Status* status) {
    gateway::QueryTree& tree = query->tree;
    if (key == "limit") {
      *status = ReadLimit(query);
    } else if (key == "offset") {
      *status = ReadUint32(json_, 0, UINT32_MAX, &tree.offset);
    } else if (key == "after") {
      *status = ReadAfter(json_, &tree);
    } else if (key == "with_payload") {
      *status = ReadPayloadSelector(json_, &query->payload);
    } else if (key == "with_vector" || key == "with_vectors") {
      *status = ReadVectorSelector(json_, &query->vectors);
    } else if (key == "shard_key") {
      *status = ReadTenants(json_, &tree.tenants);
    } else if (key == "explain") {
      *status = ReadMessageField(json_, key, &tree.params);
    } else {
      return TryReadSearchOption(key, &tree, status);
    }
    return true;
  }

 private:
  // Reads a request object, whose keys are handled by `try_read` or by TryReadCommon.
  template <typename TryRead>
  Status ReadRequest(ParsedQuery* query, const TryRead& try_read) {
    VECTRON_RETURN_IF_ERROR(json_->ReadObject([&](std::string_view key) -> Status {
      Status status;
      if (try_read_extra_ && try_read_extra_(key, &status)) return status;
      if (try_read(key, &status) || TryReadCommon(key, query, &status)) return status;
      return json_->UnknownField(key);
    }));
    SetDefaultLookupVectorField(&query->tree);
    return OkStatus();
  }

  // Reads "params", "score_threshold" or "filter", which both top-level queries and prefetches
  // accept. Returns false for any other key.
  bool TryReadSearchOption(std::string_view key, gateway::QueryTree* tree, Status* status) {
    if (key == "params") {
      *status = ReadParams(json_, tree);
    } else if (key == "score_threshold") {
      *status = ReadMessageField(json_, key, &tree->params);
    } else if (key == "filter") {
      *status = ReadFilter(json_, &tree->filter);
    } else {
      return false;
    }
    return true;
  }

  // Reads "using" or "lookup_from".
  bool TryReadUsingOrLookupFrom(std::string_view key, gateway::QueryTree* tree, Status* status) {
    if (key == "using") {
      *status = json_->TryReadNull() ? OkStatus() : json_->ReadString(&tree->vector_name);
    } else if (key == "lookup_from") {
      *status = ReadLookup(tree);
    } else {
      return false;
    }
    return true;
  }

  bool TryReadQueryTreeKey(std::string_view key, gateway::QueryTree* tree, Status* status) {
    if (key == "query") {
      *status = json_->TryReadNull() ? OkStatus() : ReadQueryValue(json_, tree);
    } else if (key == "prefetch") {
      *status = ReadPrefetches(tree);
    } else {
      return TryReadUsingOrLookupFrom(key, tree, status);
    }
    return true;
  }

  Status ReadLookup(gateway::QueryTree* tree) {
    if (json_->TryReadNull()) return OkStatus();
    gateway::LookupLocation& from = tree->lookup_from.emplace();
    VECTRON_RETURN_IF_ERROR(json_->ReadObject([&](std::string_view key) -> Status {
      if (key == "collection") return json_->ReadString(&from.collection);
      if (key == "vector") {
        return json_->TryReadNull() ? OkStatus() : json_->ReadString(&from.vector_name);
      }
      if (key == "shard_key") return ReadTenants(json_, &from.tenants);
      return json_->UnknownField(key);
    }));
    return from.collection.empty() ? json_->Error("'collection' is missing") : OkStatus();
  }

  // Reads one prefetch or an array of prefetches.
  Status ReadPrefetches(gateway::QueryTree* tree) {
    if (json_->TryReadNull()) return OkStatus();
    const auto read = [&]() -> Status {
      if (++prefetch_count_ >= gateway::kQueryNodesMax) {
        return json_->Error(fmt::format("more than {} prefetches", gateway::kQueryNodesMax - 1));
      }
      gateway::QueryTree prefetch;
      prefetch.has_default_limit = true;
      VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(prefetch)));
      VECTRON_RETURN_IF_ERROR(json_->ReadObject([&](std::string_view key) -> Status {
        Status status;
        if (TryReadQueryTreeKey(key, &prefetch, &status)) return status;
        if (key == "limit") {
          prefetch.has_default_limit = json_->Peek() == Kind::kNull;
          return ReadUint32(json_, 1, UINT32_MAX, &prefetch.limit);
        }
        return TryReadSearchOption(key, &prefetch, &status) ? status : json_->UnknownField(key);
      }));
      SetDefaultLookupVectorField(&prefetch);
      tree->prefetches.push_back(std::move(prefetch));
      return OkStatus();
    };
    return json_->Peek() == Kind::kArray ? json_->ReadArray(read) : read();
  }

  Status ReadLimit(ParsedQuery* query) {
    if (json_->TryReadNull()) return OkStatus();
    uint64_t limit = 0;
    VECTRON_RETURN_IF_ERROR(json_->ReadUint(&limit));
    if (limit == 0) return json_->ValidationError("value 0 invalid, must be 1 or larger");
    query->tree.limit = static_cast<uint32_t>(std::min<uint64_t>(limit, UINT32_MAX));
    return OkStatus();
  }

  JsonReader* const json_;
  const TryReadExtra try_read_extra_;
  size_t prefetch_count_ = 0;
};

using ReadQueryMethod = Status (QueryReader::*)(ParsedQuery*);

// Prefixes the path in a validation error with "internal.", as Qdrant does.
Status WithQdrantErrorPath(const Status& status) {
  constexpr std::string_view kPrefix = "Validation error in JSON body: [";
  const std::string_view message(status.message().data(), status.message().size());
  if (message.substr(0, kPrefix.size()) != kPrefix) return status;
  return MakeError(ReasonOf(status),
                   fmt::format("{}internal.{}", kPrefix, message.substr(kPrefix.size())),
                   DetailsOf(status));
}

StatusOr<ParsedQuery> ParseSingleQuery(std::string_view body, ReadQueryMethod read) {
  ParsedQuery query;
  VECTRON_RETURN_IF_ERROR(ReadJson(body, [&](JsonReader* json) {
    QueryReader reader(json);
    return WithQdrantErrorPath((reader.*read)(&query));
  }));
  return query;
}

Status ReadErrorMode(JsonReader* json, bool* may_fail_alone) {
  if (json->TryReadNull()) return OkStatus();
  std::string mode;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&mode));
  *may_fail_alone = mode == "fail_query";
  return *may_fail_alone || mode == "fail_batch" ? OkStatus()
                                                 : json->Error("expected fail_batch or fail_query");
}

StatusOr<std::vector<ParsedQuery>> ParseBatchOfQueries(std::string_view body, const Limits& limits,
                                                       ReadQueryMethod read) {
  std::vector<ParsedQuery> queries;
  bool has_searches = false;
  bool may_fail_alone = false;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "on_error" && read == &QueryReader::ReadQuery)
          return ReadErrorMode(json, &may_fail_alone);
        if (key != "searches") return json->UnknownField(key);
        has_searches = true;
        QueryReader reader(json);
        return json->ReadArray([&]() -> Status {
          if (queries.size() >= limits.batch_queries_max) {
            return MakeError(
                Reason::kLimitExceeded,
                fmt::format("more than {} queries in one request", limits.batch_queries_max));
          }
          return (reader.*read)(&queries.emplace_back());
        });
      }));
  if (!has_searches) return InvalidArgument("'searches' is missing");
  for (ParsedQuery& query : queries) query.tree.may_fail_alone = may_fail_alone;
  return queries;
}

// Reads "with_lookup": a collection name, or {"collection","with_payload","with_vectors"}.
Status ReadGroupLookup(JsonReader* json, std::optional<ParsedGroupQuery::Lookup>* lookup) {
  if (json->TryReadNull()) return OkStatus();
  ParsedGroupQuery::Lookup& from = lookup->emplace(ParsedGroupQuery::Lookup{});
  if (json->Peek() == Kind::kString) return json->ReadString(&from.collection);
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key == "collection") return json->ReadString(&from.collection);
    if (key == "with_payload") return ReadPayloadSelector(json, &from.payload);
    if (key == "with_vector" || key == "with_vectors") {
      return ReadVectorSelector(json, &from.vectors);
    }
    return json->UnknownField(key);
  }));
  return from.collection.empty() ? json->Error("'collection' is missing") : OkStatus();
}

StatusOr<ParsedGroupQuery> ParseGroups(std::string_view body, ReadQueryMethod read) {
  ParsedGroupQuery groups;
  ParsedQuery query;
  VECTRON_RETURN_IF_ERROR(ReadJson(body, [&](JsonReader* json) {
    QueryReader reader(json, [&](std::string_view key, Status* status) {
      if (key == "group_by") {
        *status = ReadPayloadPath(json, &groups.query.group_by);
      } else if (key == "group_size") {
        *status = ReadUint32(json, 1, UINT32_MAX, &groups.query.group_size);
      } else if (key == "with_lookup") {
        *status = ReadGroupLookup(json, &groups.lookup);
      } else if (key == "with_prefetch_scores" || key == "highlight") {
        *status = json->UnknownField(key);
      } else {
        return false;
      }
      return true;
    });
    return WithQdrantErrorPath((reader.*read)(&query));
  }));
  if (groups.query.group_by.steps.empty()) return InvalidArgument("'group_by' is missing");
  groups.query.query = std::move(query.tree);
  groups.payload = std::move(query.payload);
  groups.vectors = std::move(query.vectors);
  return groups;
}

}  // namespace

Select UnionOfSelects(const std::vector<ParsedQuery>& queries) {
  Select all;
  for (const ParsedQuery& query : queries) {
    all = UnionOf(std::move(all), MakeSelect(query.payload, query.vectors));
  }
  return all;
}

void SetDefaultLookupVectorField(gateway::QueryTree* tree) {
  if (tree->lookup_from.has_value() && tree->lookup_from->vector_name.empty()) {
    tree->lookup_from->vector_name = tree->vector_name;
  }
}

StatusOr<ParsedQuery> ParseQuery(std::string_view body) {
  return ParseSingleQuery(body, &QueryReader::ReadQuery);
}
StatusOr<std::vector<ParsedQuery>> ParseQueryBatch(std::string_view body, const Limits& limits) {
  return ParseBatchOfQueries(body, limits, &QueryReader::ReadQuery);
}
StatusOr<ParsedQuery> ParseSearch(std::string_view body) {
  return ParseSingleQuery(body, &QueryReader::ReadSearch);
}
StatusOr<std::vector<ParsedQuery>> ParseSearchBatch(std::string_view body, const Limits& limits) {
  return ParseBatchOfQueries(body, limits, &QueryReader::ReadSearch);
}
StatusOr<ParsedQuery> ParseRecommend(std::string_view body) {
  return ParseSingleQuery(body, &QueryReader::ReadRecommend);
}
StatusOr<std::vector<ParsedQuery>> ParseRecommendBatch(std::string_view body,
                                                       const Limits& limits) {
  return ParseBatchOfQueries(body, limits, &QueryReader::ReadRecommend);
}
StatusOr<ParsedQuery> ParseDiscover(std::string_view body) {
  return ParseSingleQuery(body, &QueryReader::ReadDiscover);
}
StatusOr<std::vector<ParsedQuery>> ParseDiscoverBatch(std::string_view body, const Limits& limits) {
  return ParseBatchOfQueries(body, limits, &QueryReader::ReadDiscover);
}

StatusOr<ParsedGroupQuery> ParseQueryGroups(std::string_view body) {
  return ParseGroups(body, &QueryReader::ReadQuery);
}
StatusOr<ParsedGroupQuery> ParseSearchGroups(std::string_view body) {
  return ParseGroups(body, &QueryReader::ReadSearch);
}
StatusOr<ParsedGroupQuery> ParseRecommendGroups(std::string_view body) {
  return ParseGroups(body, &QueryReader::ReadRecommend);
}

StatusOr<gateway::MatrixQuery> ParseMatrix(std::string_view body, Tenants* tenants) {
  gateway::MatrixQuery matrix;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "sample") return ReadUint32(json, 2, UINT32_MAX, &matrix.sample_count);
        if (key == "limit") return ReadUint32(json, 1, UINT32_MAX, &matrix.limit);
        if (key == "filter") return ReadFilter(json, &matrix.filter);
        if (key == "using") {
          return json->TryReadNull() ? OkStatus() : json->ReadString(&matrix.vector_name);
        }
        if (key == "shard_key") return ReadTenants(json, tenants);
        return json->UnknownField(key);
      }));
  return matrix;
}

}  // namespace vectron::api::rest
