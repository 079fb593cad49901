#include "api/rest/qdrant_json/query_kinds.h"

#include <fmt/format.h>

#include <optional>
#include <string>
#include <utility>

#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/formula_json.h"
#include "api/rest/qdrant_json/order_json.h"
#include "api/rest/qdrant_json/query_vector.h"
#include "api/rest/qdrant_json/text_json.h"
#include "api/rest/qdrant_json/vector_json.h"

namespace vectron::api::rest {
namespace {

using Kind = JsonReader::Kind;

Status ReadExamples(JsonReader* json, std::vector<gateway::VectorInput>* examples) {
  if (json->TryReadNull()) return OkStatus();
  return json->ReadArray([&] { return ReadVectorInput(json, &examples->emplace_back()); });
}

Status ReadStrategy(JsonReader* json, gateway::RecommendQuery* query) {
  using Strategy = gateway::RecommendQuery::Strategy;
  if (json->TryReadNull()) return OkStatus();
  std::string name;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&name));
  if (name == "average_vector") {
    query->strategy = Strategy::kAverageVector;
  } else if (name == "best_score") {
    query->strategy = Strategy::kBestScore;
  } else if (name == "sum_scores") {
    query->strategy = Strategy::kSumScores;
  } else {
    return json->Error("expected average_vector, best_score or sum_scores");
  }
  return OkStatus();
}

Status ReadRecommend(JsonReader* json, gateway::RecommendQuery* query) {
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    Status status;
    return TryReadRecommend(json, key, query, &status) ? status : json->UnknownField(key);
  }));
  return CheckHasExamples(*json, *query);
}

Status ReadDiscover(JsonReader* json, gateway::DiscoverQuery* query) {
  bool has_target = false;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key == "context") return ReadContextPairs(json, &query->pairs);
    if (key != "target") return json->UnknownField(key);
    has_target = true;
    return ReadVectorInput(json, &query->target);
  }));
  return has_target ? OkStatus() : json->Error("'target' is missing");
}

Status ReadMmr(JsonReader* json, std::optional<gateway::Mmr>* mmr) {
  if (json->TryReadNull()) return OkStatus();
  mmr->emplace();
  return json->ReadObject([&](std::string_view key) -> Status {
    if (key == "diversity") {
      return json->TryReadNull() ? OkStatus() : json->ReadFloat(&(*mmr)->diversity);
    }
    if (key != "candidates_limit") return json->UnknownField(key);
    return ReadUint32(json, 0, UINT32_MAX, &(*mmr)->candidate_count);
  });
}

Status ReadFusion(JsonReader* json, gateway::FusionQuery* query) {
  std::string name;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&name));
  if (name != "rrf" && name != "dbsf") return json->Error("expected rrf or dbsf");
  query->kind =
      name == "rrf" ? gateway::FusionQuery::Kind::kRrf : gateway::FusionQuery::Kind::kDbsf;
  return OkStatus();
}

// Reads the parameters of "rrf" or "dbsf".
Status ReadFusionParams(JsonReader* json, std::string_view kind, gateway::FusionQuery* query) {
  if (kind == "dbsf") query->kind = gateway::FusionQuery::Kind::kDbsf;
  return json->ReadObject([&](std::string_view key) -> Status {
    if (key == "k" && kind == "rrf") return ReadUint32(json, 1, UINT32_MAX, &query->rrf_k);
    if (key != "weights") return json->UnknownField(key);
    return json->TryReadNull() ? OkStatus() : json->ReadFloats(&query->weights);
  });
}

Status ReadRerank(JsonReader* json, gateway::RerankQuery* query) {
  return json->ReadObject([&](std::string_view key) -> Status {
    if (key == "text") return json->ReadString(&query->text);
    if (key == "model") return json->ReadString(&query->model);
    return key == "fields" ? ReadPayloadPaths(json, &query->fields) : json->UnknownField(key);
  });
}

Status ReadSample(JsonReader* json) {
  std::string name;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&name));
  return name == "random" ? OkStatus() : json->Error("expected random");
}

// Reads the "strategy" of a relevance feedback query: {"naive":{"a":...,"b":...,"c":...}}
Status ReadFeedbackStrategy(JsonReader* json, gateway::FeedbackQuery* query) {
  return json->ReadObject([&](std::string_view outer) -> Status {
    if (outer != "naive") return json->UnknownField(outer);
    return json->ReadObject([&](std::string_view key) -> Status {
      if (key == "a") return json->ReadFloat(&query->target_weight);
      if (key == "c") return json->ReadFloat(&query->pair_weight);
      if (key != "b") return json->UnknownField(key);
      VECTRON_RETURN_IF_ERROR(json->ReadFloat(&query->exponent));
      if (query->exponent >= 0) return OkStatus();
      return json->ValidationError(
          fmt::format("value {:.1f} invalid, must be 0.0 or larger", query->exponent));
    });
  });
}

Status ReadFeedback(JsonReader* json, gateway::FeedbackQuery* query) {
  bool has_target = false;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key == "strategy") return ReadFeedbackStrategy(json, query);
    if (key == "target") {
      has_target = true;
      return ReadVectorInput(json, &query->target);
    }
    if (key != "feedback") return json->UnknownField(key);
    return json->ReadArray([&]() -> Status {
      gateway::FeedbackQuery::Example& example = query->examples.emplace_back();
      VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(example)));
      return json->ReadObject([&](std::string_view member) -> Status {
        if (member == "example") return ReadVectorInput(json, &example.vector);
        if (member == "score") return json->ReadFloat(&example.score);
        return json->UnknownField(member);
      });
    });
  }));
  if (!has_target) return json->Error("'target' is missing");
  if (query->examples.empty()) return json->ValidationError("feedback elements must be non-empty");
  return OkStatus();
}

// Parses the object form of "query", whose members determine the query type.
class QueryObjectParser {
 public:
  QueryObjectParser(JsonReader* json, gateway::QueryTree* tree) : json_(json), tree_(tree) {}

  Status ReadMember(std::string_view key) {
    if (key == "text" && json_->Peek() == Kind::kObject) {
      ++kind_count_;
      return ReadTextQuery(json_, &tree_->query.emplace<gateway::TextQuery>());
    }
    Status status;
    if (vector_.TryRead(json_, key, &status)) return status;
    if (key == "mmr") return ReadMmr(json_, &mmr_);
    if (key == "defaults") return ReadFormulaDefaults(json_, &defaults_);
    ++kind_count_;
    auto& query = tree_->query;
    if (key == "nearest")
      return ReadVectorInput(json_, &query.emplace<gateway::NearestQuery>().vector);
    if (key == "recommend") {
      return ReadRecommend(json_, &query.emplace<gateway::RecommendQuery>());
    }
    if (key == "discover") return ReadDiscover(json_, &query.emplace<gateway::DiscoverQuery>());
    if (key == "context")
      return ReadContextPairs(json_, &query.emplace<gateway::ContextQuery>().pairs);
    if (key == "relevance_feedback") {
      return ReadFeedback(json_, &query.emplace<gateway::FeedbackQuery>());
    }
    if (key == "order_by") return ReadOrderBy(json_, &query.emplace<OrderBy>());
    if (key == "fusion") return ReadFusion(json_, &query.emplace<gateway::FusionQuery>());
    if (key == "rrf" || key == "dbsf")
      return ReadFusionParams(json_, key, &query.emplace<gateway::FusionQuery>());
    if (key == "formula")
      return ReadFormula(json_, &query.emplace<gateway::FormulaQuery>().formula);
    if (key == "rerank") return ReadRerank(json_, &query.emplace<gateway::RerankQuery>());
    if (key == "sample") {
      query.emplace<gateway::SampleQuery>();
      return ReadSample(json_);
    }
    return json_->UnknownField(key);
  }

  Status Finish() {
    if (!vector_.empty()) {
      ++kind_count_;
      VECTRON_ASSIGN_OR_RETURN(NamedVector vector, vector_.Finish(json_));
      tree_->query = gateway::NearestQuery{ToVectorInput(std::move(vector))};
    }
    if (kind_count_ != 1) {
      return json_->Error("expected a vector, a point id, or one kind of query");
    }
    if (mmr_.has_value()) {
      auto* nearest = std::get_if<gateway::NearestQuery>(&tree_->query);
      if (nearest == nullptr) return json_->Error("'mmr' is only valid with 'nearest'");
      nearest->mmr = mmr_;
    }
    if (defaults_.empty()) return OkStatus();
    auto* formula = std::get_if<gateway::FormulaQuery>(&tree_->query);
    if (formula == nullptr) return json_->Error("'defaults' is only valid with 'formula'");
    formula->defaults = std::move(defaults_);
    return OkStatus();
  }

 private:
  JsonReader* const json_;
  gateway::QueryTree* const tree_;
  int kind_count_ = 0;  // Number of query types found in the object. Exactly one is required.
  VectorObjectParser vector_{TextRole::kQuery};
  std::optional<gateway::Mmr> mmr_;
  std::map<std::string, std::string> defaults_;
};

}  // namespace

bool TryReadRecommend(JsonReader* json, std::string_view key, gateway::RecommendQuery* query,
                      Status* status) {
  if (key == "positive") {
    *status = ReadExamples(json, &query->positives);
  } else if (key == "negative") {
    *status = ReadExamples(json, &query->negatives);
  } else if (key == "strategy") {
    *status = ReadStrategy(json, query);
  } else {
    return false;
  }
  return true;
}

Status CheckHasExamples(const JsonReader& json, const gateway::RecommendQuery& query) {
  if (!query.positives.empty() || !query.negatives.empty()) return OkStatus();
  return json.ValidationError("expected at least one positive or negative example");
}

Status ReadContextPairs(JsonReader* json, std::vector<gateway::ContextPair>* pairs) {
  if (json->TryReadNull()) return OkStatus();
  const auto read_pair = [&]() -> Status {
    gateway::ContextPair& pair = pairs->emplace_back();
    int count = 0;
    VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
      ++count;
      if (key == "positive") return ReadVectorInput(json, &pair.positive);
      if (key == "negative") return ReadVectorInput(json, &pair.negative);
      return json->UnknownField(key);
    }));
    return count == 2 ? OkStatus() : json->Error("expected a 'positive' and a 'negative' example");
  };
  return json->Peek() == Kind::kArray ? json->ReadArray(read_pair) : read_pair();
}

Status ReadQueryValue(JsonReader* json, gateway::QueryTree* tree) {
  if (json->Peek() != Kind::kObject) {
    return ReadVectorInput(json, &tree->query.emplace<gateway::NearestQuery>().vector);
  }
  QueryObjectParser object(json, tree);
  VECTRON_RETURN_IF_ERROR(
      json->ReadObject([&](std::string_view key) { return object.ReadMember(key); }));
  return object.Finish();
}

}  // namespace vectron::api::rest
