#include "cli/admin/collection_report.h"

#include <fmt/format.h>

#include "cli/table.h"
#include "model/collection.h"

namespace vectron::cli {
namespace {

std::string MetricText(v1::Metric metric) {
  switch (metric) {
    case v1::METRIC_L2:
      return "l2";
    case v1::METRIC_COSINE:
      return "cosine";
    case v1::METRIC_DOT:
      return "dot";
    case v1::METRIC_MANHATTAN:
      return "manhattan";
    default:
      return "unknown";
  }
}

std::string VectorsText(const v1::CollectionConfig& config) {
  std::string text;
  for (const v1::VectorConfig& vector : config.vectors()) {
    if (!text.empty()) text += ", ";
    if (!vector.name().empty()) text += vector.name() + ": ";
    text += fmt::format("{} {}", vector.dimension(), MetricText(vector.metric()));
  }
  return text;
}

}  // namespace

void WriteStats(const v1::Stats& stats, JsonWriter* json) {
  json->Field("points", uint64_t{stats.point_count()});
  json->Field("indexed_vectors", uint64_t{stats.indexed_vector_count()});
  json->Field("pending_vectors", uint64_t{stats.unindexed_vector_count()});
  json->Field("index_bytes", uint64_t{stats.index_bytes()});
  json->Field("store_bytes", uint64_t{stats.store_bytes()});
}

std::string CollectionsJson(const std::vector<CollectionWithStats>& rows) {
  JsonWriter json;
  json.BeginArray("collections");
  for (const CollectionWithStats& row : rows) {
    const v1::CollectionConfig& config = row.collection.config();
    json.BeginElement();
    json.Field("name", config.name());
    json.Field("id", uint64_t{row.collection.id()});
    json.Field("created_at_ms", int64_t{row.collection.created_at_ms()});
    json.Field("shards", row.collection.shards_size());
    json.Field("replication_factor", uint32_t{config.replication_factor()});
    json.BeginArray("vectors");
    for (const v1::VectorConfig& vector : config.vectors()) {
      json.BeginElement();
      json.Field("name", vector.name());
      json.Field("dimension", uint32_t{vector.dimension()});
      json.Field("metric", MetricText(vector.metric()));
      json.Field("quantization",
                 QuantizationName(static_cast<Quantization>(vector.quantization())));
      json.Field("m", uint32_t{vector.hnsw().m()});
      json.Field("ef_construction", uint32_t{vector.hnsw().ef_construction()});
      json.Field("ef_search", uint32_t{vector.hnsw().ef_search()});
      json.End();
    }
    json.End();
    WriteStats(row.stats, &json);
    json.End();
  }
  json.End();
  return json.Finish();
}

std::string CollectionsText(const std::vector<CollectionWithStats>& rows) {
  Table table(
      {"NAME", "VECTORS", "SHARDS", "POINTS", "INDEXED", "PENDING", "MEMORY", "DISK", "REPLICAS"});
  for (const CollectionWithStats& row : rows) {
    table.Add({row.collection.config().name(), VectorsText(row.collection.config()),
               std::to_string(row.collection.shards_size()),
               std::to_string(row.stats.point_count()),
               std::to_string(row.stats.indexed_vector_count()),
               std::to_string(row.stats.unindexed_vector_count()),
               HumanBytes(static_cast<double>(row.stats.index_bytes())),
               HumanBytes(static_cast<double>(row.stats.store_bytes())),
               std::to_string(row.collection.config().replication_factor())});
  }
  return table.Render();
}

}  // namespace vectron::cli
