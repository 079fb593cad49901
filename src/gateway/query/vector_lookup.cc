#include "gateway/query/vector_lookup.h"

#include <absl/container/flat_hash_map.h>
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "gateway/memory_bytes.h"
#include "gateway/merge.h"
#include "gateway/query/wait_group.h"
#include "model/payload/uuid.h"
#include "model/validation.h"

namespace vectron::gateway {
namespace {

// Returns the error for a missing point that a query refers to. A string may be text that the
// client meant to search for, so the error then says how to do that.
Status ExampleNotFound(const PointId& id) {
  Status status = PointNotFound(id);
  if (id.is_number() || CanonicalUuid(id.text()).has_value()) return status;
  constexpr std::string_view kHint =
      R"(A string in a query is a point id. Text needs an embedding model: send {"text": ..., )"
      R"("model": ...}.)";
  ErrorDetails details = DetailsOf(status);
  details.emplace_back("hint", kHint);
  return MakeError(Reason::kPointNotFound,
                   fmt::format("{}. {}", std::string(status.message()), kHint), details);
}

class VectorLookup {
 public:
  VectorLookup(DataGateway* gateway, std::string collection,
               const std::vector<std::unique_ptr<QueryNode>>* nodes, size_t query_count,
               RequestOptions options)
      : gateway_(gateway),
        collection_(std::move(collection)),
        nodes_(*nodes),
        options_(std::move(options)) {
    result_.referenced_ids.resize(query_count);
    result_.memory = std::make_shared<MemoryCharge>(options_.budget);
  }

  Task<VectorLookupResult> Run() {
    VECTRON_CO_RETURN_IF_ERROR(
        co_await AwaitAll([&](WaitGroup* calls) { FindCollections(calls); }));
    VECTRON_CO_RETURN_IF_ERROR(co_await AwaitAll([&](WaitGroup* calls) { GetPoints(calls); }));
    VECTRON_CO_RETURN_IF_ERROR(
        RunWithBudget(options_.budget.get(), [&] { return SubstituteVectors(); }));
    co_return std::move(result_);
  }

 private:
  // A collection, or some of its tenants, from which referenced points are read.
  struct Source {
    cluster::CollectionInfo info;
    std::vector<PointId> ids;
    std::vector<std::string> vector_names;
    RecordsResult found;
    // By the id without its tenant. Null if several tenants have the id.
    absl::flat_hash_map<PointId, const Record*> records;
  };
  using SourceKey = std::pair<std::string, Tenants>;

  static SourceKey KeyOf(const LookupLocation& from) { return {from.collection, from.tenants}; }
  const CollectionConfig& queried_config() const {
    return sources_.at({collection_, {}}).info.config;
  }

  LookupLocation LocationOf(const QueryTree& tree) const {
    return tree.lookup_from.value_or(LookupLocation{collection_, tree.vector_name});
  }

  void FindCollections(WaitGroup* calls) {
    sources_.try_emplace({collection_, {}});
    for (const auto& node : nodes_) sources_.try_emplace(KeyOf(LocationOf(*node->tree)));
    for (auto& [key, source] : sources_) {
      const std::string& name = key.first;
      const bool is_queried_collection = name == collection_;
      gateway_->FindCollection(
          name, options_,
          calls->AddCall(&source.info, [name = name, is_queried_collection](const Status& status) {
            if (is_queried_collection || ReasonOf(status) != Reason::kCollectionNotFound) {
              return status;
            }
            return MakeError(Reason::kCollectionNotFound,
                             fmt::format("Not found: Collection {} not found", name));
          }));
    }
  }

  void GetPoints(WaitGroup* calls) {
    for (const auto& node : nodes_) {
      const LookupLocation from = LocationOf(*node->tree);
      Source& source = sources_.at(KeyOf(from));
      const size_t previous_id_count = source.ids.size();
      VisitVectors(node->tree, [&](const VectorInput& input) {
        if (const auto* id = std::get_if<PointId>(&input)) source.ids.push_back(*id);
      });
      // Do not request a vector field that the collection lacks. FindStoredVector returns the error
      // for such a field later, after checking that the point exists.
      if (source.ids.size() > previous_id_count &&
          FindVectorConfig(source.info.config, from.vector_name).ok()) {
        source.vector_names.push_back(from.vector_name);
      }
    }
    for (auto& [key, source] : sources_) {
      if (source.ids.empty()) continue;
      std::vector<std::string>& names = source.vector_names;
      std::sort(names.begin(), names.end());
      names.erase(std::unique(names.begin(), names.end()), names.end());
      const Select select{.vectors = !names.empty(), .vector_names = names};
      RequestOptions options = options_;
      if (!key.second.empty() || !source.info.config.is_multitenant) options.tenants = key.second;
      gateway_->Get(key.first, DeduplicateIds(std::move(source.ids)), select, std::move(options),
                    calls->AddCall(&source.found));
    }
  }

  Status SubstituteVectors() {
    for (auto& [key, source] : sources_) {
      for (const Record& record : source.found.records) {
        const auto [entry, is_new] = source.records.emplace(record.id.WithoutTenant(), &record);
        if (!is_new) entry->second = nullptr;
      }
      MergeSessionToken(source.found.token, &result_.token);
    }
    for (const auto& node : nodes_) {
      const LookupLocation from = LocationOf(*node->tree);
      Status status;
      VisitVectors(node->tree, [&](VectorInput& input) {
        if (std::holds_alternative<QueryVector>(input) || !status.ok()) return;
        const auto* id = std::get_if<PointId>(&input);
        if (id != nullptr) status = CheckSameModel(from, node->tree->vector_name);
        if (!status.ok()) return;
        StatusOr<QueryVector> vector =
            id != nullptr ? FindStoredVector(sources_.at(KeyOf(from)), *id, from.vector_name)
                          : Flatten(std::get<VectorList>(input), node->tree->vector_name);
        status = vector.status();
        if (!vector.ok()) return;
        if (id != nullptr && from.collection == collection_) {
          result_.referenced_ids[RootOf(*node).position].push_back(
              sources_.at(KeyOf(from)).records.at(*id)->id);
        }
        input = *std::move(vector);
      });
      VECTRON_RETURN_IF_ERROR(status);
    }
    for (std::vector<PointId>& ids : result_.referenced_ids) {
      std::sort(ids.begin(), ids.end());
      ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
    }
    result_.info = std::move(sources_.at({collection_, {}}).info);
    return OkStatus();
  }

  // Returns an error if `from` and the queried vector field record different embedding models.
  Status CheckSameModel(const LookupLocation& from, const std::string& name) const {
    const VectorConfig* const source =
        FindVectorField(sources_.at(KeyOf(from)).info.config.vectors, from.vector_name);
    const VectorConfig* const target = FindVectorField(queried_config().vectors, name);
    if (source == nullptr || target == nullptr || source->model.empty() || target->model.empty() ||
        IsSameModel(source->model, target->model)) {
      return OkStatus();
    }
    return InvalidArgument(
        fmt::format("lookup_from has vectors of the embedding model '{}', which cannot be compared "
                    "with those of the queried field's model '{}'",
                    source->model, target->model));
  }

  // Converts a multivector to a QueryVector, which holds all components in one flat array. The
  // dimension must be validated here, because it cannot be recovered from that array.
  StatusOr<QueryVector> Flatten(VectorList& list, const std::string& name) const {
    VECTRON_ASSIGN_OR_RETURN(const VectorConfig* config, FindVectorConfig(queried_config(), name));
    if (!config->is_multi()) {
      return InvalidArgument(
          fmt::format("the query has {} vectors, but '{}' is not a multivector", list.count, name));
    }
    if (list.values.size() == uint64_t{list.count} * config->dimension) {
      return QueryVector{std::move(list.values)};
    }
    return InvalidArgument(fmt::format("the query's vectors have dimension {}, expected {}",
                                       list.values.size() / list.count, config->dimension));
  }

  StatusOr<QueryVector> FindStoredVector(const Source& source, const PointId& id,
                                         const std::string& name) {
    const auto it = source.records.find(id);
    if (it == source.records.end()) return ExampleNotFound(id);
    if (it->second == nullptr) {
      return InvalidArgument(fmt::format(
          "several tenants have a point {}; name one in the 'shard_key' of 'lookup_from'",
          id.ToString()));
    }
    VECTRON_RETURN_IF_ERROR(FindVectorConfig(source.info.config, name).status());
    for (const NamedVector& vector : it->second->vectors) {
      if (vector.name != name) continue;
      // The vector is copied into the query tree, and again into the search built from that tree.
      constexpr size_t kCopies = 2;
      VECTRON_RETURN_IF_ERROR(
          result_.memory->Add(kCopies * (sizeof(QueryVector) + ContentBytes(vector))));
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup + ContentBytes(vector)));
      return QueryVector{vector.values, vector.indices};
    }
    return InvalidArgument(fmt::format("point {} has no vector '{}'", id.ToString(), name));
  }

  DataGateway* const gateway_;
  const std::string collection_;
  const std::vector<std::unique_ptr<QueryNode>>& nodes_;
  const RequestOptions options_;
  std::map<SourceKey, Source> sources_;
  VectorLookupResult result_;
};

}  // namespace

Task<VectorLookupResult> LookUpVectors(DataGateway* gateway, std::string collection,
                                       const std::vector<std::unique_ptr<QueryNode>>* nodes,
                                       size_t query_count, RequestOptions options) {
  VectorLookup lookup(gateway, std::move(collection), nodes, query_count, std::move(options));
  co_return co_await lookup.Run();
}

}  // namespace vectron::gateway
