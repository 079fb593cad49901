#include "cli/admin/collection_report.h"

#include <absl/time/time.h>
#include <fmt/format.h>

#include "cli/json_output.h"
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
  json->Key("points").Value(stats.point_count());
  json->Key("indexed_vectors").Value(stats.indexed_vector_count());
  json->Key("pending_vectors").Value(stats.unindexed_vector_count());
  json->Key("index_bytes").Value(stats.index_bytes());
  json->Key("store_bytes").Value(stats.store_bytes());
}

std::string CollectionsJson(const std::vector<CollectionWithStats>& rows) {
  JsonOutput json;
  json.Key("collections").Begin('[');
  for (const CollectionWithStats& row : rows) {
    const v1::CollectionConfig& config = row.collection.config();
    json.Begin('{');
    json.Key("name").Value(config.name());
    json.Key("id").Value(row.collection.id());
    json.Key("created_at_ms").Value(row.collection.created_at_ms());
    json.Key("shards").Value(row.collection.shards_size());
    json.Key("replication_factor").Value(config.replication_factor());
    json.Key("vectors").Begin('[');
    for (const v1::VectorConfig& vector : config.vectors()) {
      json.Begin('{');
      json.Key("name").Value(vector.name());
      json.Key("dimension").Value(vector.dimension());
      json.Key("metric").Value(MetricText(vector.metric()));
      json.Key("quantization")
          .Value(QuantizationName(static_cast<Quantization>(vector.quantization())));
      json.Key("m").Value(vector.hnsw().m());
      json.Key("ef_construction").Value(vector.hnsw().ef_construction());
      json.Key("ef_search").Value(vector.hnsw().ef_search());
      json.End('}');
    }
    json.End(']');
    WriteStats(row.stats, &json);
    json.End('}');
  }
  json.End(']');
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

std::string DroppedCollectionsText(const v1::ClusterStatusResponse& status) {
  const auto time_text = [](int64_t ms) {
    return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixMillis(ms), absl::UTCTimeZone());
  };
  Table table({"NAME", "ID", "POINTS", "DISK", "DROPPED", "KEPT UNTIL"});
  for (const v1::DroppedCollection& dropped : status.dropped_collections()) {
    table.Add({dropped.name(), std::to_string(dropped.id()), std::to_string(dropped.point_count()),
               HumanBytes(static_cast<double>(dropped.size_bytes())),
               time_text(dropped.dropped_at_ms()), time_text(dropped.purge_at_ms())});
  }
  return table.Render();
}

std::string DroppedCollectionsJson(const v1::ClusterStatusResponse& status) {
  JsonOutput json;
  json.Key("collections").Begin('[');
  for (const v1::DroppedCollection& dropped : status.dropped_collections()) {
    json.Begin('{').Key("name").Value(dropped.name()).Key("id").Value(dropped.id());
    json.Key("points").Value(dropped.point_count()).Key("store_bytes").Value(dropped.size_bytes());
    json.Key("dropped_at_ms").Value(dropped.dropped_at_ms());
    json.Key("purge_at_ms").Value(dropped.purge_at_ms()).End('}');
  }
  json.End(']');
  return json.Finish();
}

}  // namespace vectron::cli
