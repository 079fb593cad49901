#include "standby/content_hash.h"

#include <xxhash.h>

#include <algorithm>
#include <string>

namespace vectron::standby {

void HashContents(internal::FeedPage* page) {
  for (internal::FeedBatch& batch : *page->mutable_batches()) {
    for (internal::ShardCommand& write : *batch.mutable_writes()) {
      if (!write.has_upsert_points()) continue;
      for (internal::Point& point : *write.mutable_upsert_points()->mutable_points()) {
        auto& vectors = *point.mutable_named_vectors();
        std::sort(vectors.pointer_begin(), vectors.pointer_end(),
                  [](const auto* a, const auto* b) { return a->name() < b->name(); });
        const std::string bytes = point.SerializeAsString();
        XXH128_canonical_t hash;
        XXH128_canonicalFromHash(&hash, XXH3_128bits(bytes.data(), bytes.size()));
        point.clear_vector();
        point.clear_named_vectors();
        point.set_payload(hash.digest, sizeof(hash.digest));
      }
    }
  }
}

}  // namespace vectron::standby
