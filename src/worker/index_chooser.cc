#include "worker/index_chooser.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <string_view>
#include <vector>

#include "base/logging.h"

namespace vectron::worker {
namespace {

using Settings = model::IndexSettings;

// A move begins this fraction of the limit below the high watermark, because the graphs keep
// growing until it ends.
constexpr uint64_t kMarginDivisor = 8;
constexpr std::chrono::seconds kShortTimeMin{2};
// A collection that is idle for this long, or smaller than this, is better unloaded.
constexpr std::chrono::seconds kIdleTime{30};
constexpr uint64_t kGraphBytesMin = 4 << 20;
constexpr uint64_t kGraphShareDivisor = 32;

// The shards that a node has of one collection.
struct LocalCollection {
  void Choose(Settings::Kind kind) const {
    for (shard::Shard* const shard : shards) shard->ChooseIndexKind(kind);
  }

  std::vector<shard::Shard*> shards;  // Those that are loaded.
  shard::IndexChoices choices;        // Their sum.
  bool is_idle = true;
};

}  // namespace

bool IndexChooser::IsShort(uint64_t idle_bytes, TimePoint now) {
  const auto is_short = [&] {
    return memory_.UsedBytes() + memory_.limit_bytes() / kMarginDivisor >=
           memory_.high_watermark_bytes() + idle_bytes;
  };
  if (is_short()) ReleaseFreeHeap();
  short_since_ = is_short() ? std::optional(short_since_.value_or(now)) : std::nullopt;
  return short_since_.has_value() &&
         (now >= *short_since_ + kShortTimeMin || memory_.Pressure() != MemoryPressure::kNormal);
}

bool IndexChooser::Update(std::span<const HostedShardPtr> shards, TimePoint now) {
  std::map<std::string_view, LocalCollection> collections;
  for (const HostedShardPtr& hosted : shards) {
    const shard::ShardUsage usage = hosted->shard->usage();
    if (usage.residency != shard::Residency::kLoaded) continue;
    LocalCollection& collection = collections[hosted->collection->name];
    const shard::IndexChoices choices = hosted->shard->index_choices();
    collection.shards.push_back(hosted->shard.get());
    collection.choices.graph_bytes += choices.graph_bytes;
    collection.choices.saved_graph_bytes += choices.saved_graph_bytes;
    collection.choices.is_moving_to_ivf |= choices.is_moving_to_ivf;
    collection.choices.is_moving_to_graph |= choices.is_moving_to_graph;
    collection.is_idle &= !hosted->is_resharding() && now - usage.used_at >= kIdleTime;
  }

  uint64_t idle_bytes = 0;
  uint64_t saved_bytes = 0;
  bool is_moving = false;
  auto largest = collections.end();
  for (auto it = collections.begin(); it != collections.end(); ++it) {
    const shard::IndexChoices& choices = it->second.choices;
    saved_bytes += choices.saved_graph_bytes;
    is_moving |= choices.is_moving_to_ivf && choices.graph_bytes > 0;
    if (it->second.is_idle) {
      idle_bytes += choices.graph_bytes;
    } else if (largest == collections.end() ||
               choices.graph_bytes > largest->second.choices.graph_bytes) {
      largest = it;
    }
  }
  const bool can_move = largest != collections.end() &&
                        largest->second.choices.graph_bytes >=
                            std::max(kGraphBytesMin, memory_.limit_bytes() / kGraphShareDivisor);
  const bool is_short = (can_move || saved_bytes > 0) && IsShort(idle_bytes, now);
  if (is_short && can_move && !is_moving) {
    VECTRON_LOG_WARN(
        "collection '{}': its graphs take {} MiB, and memory is nearly full; building "
        "IVF indexes, which stay on disk",
        largest->first, largest->second.choices.graph_bytes >> 20);
    largest->second.Choose(Settings::KIND_IVF);
    return true;
  }

  const bool has_room =
      saved_bytes > 0 && memory_.UsedBytes() + saved_bytes < memory_.high_watermark_bytes() / 2;
  for (const auto& [name, collection] : collections) {
    const shard::IndexChoices& choices = collection.choices;
    if (choices.saved_graph_bytes == 0) continue;
    const bool wants_graph = choices.is_moving_to_graph ? !is_short : has_room && !is_moving;
    collection.Choose(wants_graph ? Settings::KIND_HNSW : Settings::KIND_IVF);
  }
  return is_moving || can_move;
}

}  // namespace vectron::worker
