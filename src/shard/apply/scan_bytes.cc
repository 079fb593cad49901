#include "shard/apply/scan_bytes.h"

#include <algorithm>
#include <string>

#include "model/payload/path.h"
#include "vectron/model/filter.pb.h"

namespace vectron::shard {
namespace {

// Each condition and each key takes some time, however small the payload is.
constexpr uint64_t kScanBytesPerItem = 16;
// A has_id_set condition reads from the store.
constexpr uint64_t kScanBytesPerIdSet = 128;

// Returns how many passes over the payload a predicate counts as.
uint64_t PassesOf(const model::Predicate& predicate) {
  constexpr uint64_t kTokenizerPasses = 4;
  constexpr uint64_t kPhraseBytesPerPass = 8;
  constexpr uint64_t kVerticesPerPass = 32;
  if (predicate.has_text()) {
    const model::TextMatch::Kind kind = predicate.text().kind();
    if (kind == model::TextMatch::PREFIX || kind == model::TextMatch::SUBSTRING) return 1;
    const uint64_t phrase_bytes =
        kind == model::TextMatch::PHRASE ? predicate.text().text().size() : 0;
    return kTokenizerPasses + phrase_bytes / kPhraseBytesPerPass;
  }
  uint64_t vertex_count = predicate.geo_polygon().exterior().points_size();
  for (const auto& ring : predicate.geo_polygon().interiors()) vertex_count += ring.points_size();
  return 1 + vertex_count / kVerticesPerPass;
}

// Inside a nested condition, even an empty filter is evaluated for each object of the payload.
uint64_t ClauseScanBytes(const model::Filter& filter, uint64_t payload_bytes, bool is_nested) {
  uint64_t bytes = 0;
  for (const auto* clause :
       {&filter.must(), &filter.must_not(), &filter.should(), &filter.min_should()}) {
    for (const model::Condition& condition : *clause) {
      const bool nests = is_nested || condition.has_nested_path();
      uint64_t passes = 0;
      for (const auto& predicate : condition.field().predicates()) passes += PassesOf(predicate);
      if (nests || condition.has_field()) {
        bytes += std::max<uint64_t>(passes, 1) * (payload_bytes + kScanBytesPerItem);
      } else {
        bytes += condition.has_has_id_set() ? kScanBytesPerIdSet : kScanBytesPerItem;
      }
      bytes += ClauseScanBytes(condition.filter(), payload_bytes, nests);
    }
  }
  return bytes;
}

uint64_t CountSteps(const PayloadPath& path, PayloadPath::Step::Kind kind) {
  return std::count_if(path.steps.begin(), path.steps.end(),
                       [kind](const PayloadPath::Step& step) { return step.kind == kind; });
}

}  // namespace

uint64_t ScanBytes(const FilterRef& condition, uint64_t payload_bytes) {
  return std::max(payload_bytes,
                  ClauseScanBytes(condition.message(), payload_bytes, /*is_nested=*/false));
}

uint64_t ScanBytes(const SetPayload& op, uint64_t payload_bytes, uint64_t result_bytes_max) {
  const uint64_t wildcard_count = CountSteps(op.at, PayloadPath::Step::Kind::kEveryElement);
  // A wildcard applies the patch to each element of an array. An element takes at least two bytes,
  // and the merge fails once the applied patches exceed `result_bytes_max`.
  const uint64_t repeated_patch_bytes =
      wildcard_count == 0 ? 0 : std::min(payload_bytes / 2 * op.payload.size(), result_bytes_max);
  return (1 + wildcard_count) * payload_bytes + op.payload.size() + repeated_patch_bytes;
}

uint64_t ScanBytes(const DeletePayloadKeys& op, uint64_t payload_bytes) {
  uint64_t bytes = payload_bytes;
  for (const std::string& key : op.keys) bytes += kScanBytesPerItem + key.size();
  for (const PayloadPath& path : op.paths) {
    for (const PayloadPath::Step& step : path.steps) bytes += kScanBytesPerItem + step.key.size();
    // Other paths share one pass. These can lead to the same values in many ways: "a[0][]" and
    // "a[][0]" both reach a[0][0].
    if (CountSteps(path, PayloadPath::Step::Kind::kElement) > 0) bytes += payload_bytes;
  }
  return bytes;
}

}  // namespace vectron::shard
