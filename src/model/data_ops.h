#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/ids.h"
#include "model/payload/filter_ref.h"
#include "model/payload/index.h"
#include "model/payload/path.h"
#include "model/point.h"
#include "model/statistics.h"
#include "model/text/term_pattern.h"
#include "vectron/model/search.pb.h"

// Shard read and write operations, as plain value types. The gateway builds them, the worker
// validates them again, and the shard executes them.

namespace vectron {

// Write operations. Each is applied atomically within one shard.

enum class UpdateMode : uint8_t {
  kUpsert = 1,
  kInsertOnly = 2,  // Existing points are left unchanged.
  kUpdateOnly = 3,  // Missing points are not created.
};

// Inserts or replaces points. If an id appears twice, the last occurrence wins.
struct UpsertPoints {
  std::vector<Point> points;
  UpdateMode mode = UpdateMode::kUpsert;
  // Existing points that do not match this filter are left unchanged.
  FilterRef condition = {};
  // Only in a client's write: a point's JSON has no "vector", which needs a derived field.
  bool omits_vectors = false;
};
// Deletes points. Ids that do not exist are ignored.
struct DeletePoints {
  std::vector<PointId> ids;
};
// The four payload operations below fail with POINT_NOT_FOUND, and change nothing, if an id does
// not exist.
//
// SetPayload merges the members of `payload` (a JSON object) into each point's payload, or into the
// nested object at the path `at`. A null member removes its key.
struct SetPayload {
  std::vector<PointId> ids;
  std::string payload;
  PayloadPath at = {};  // Empty for the top level.
};
struct OverwritePayload {
  std::vector<PointId> ids;
  std::string payload;
};
struct DeletePayloadKeys {
  std::vector<PointId> ids;
  std::vector<std::string> keys;        // Top-level keys.
  std::vector<PayloadPath> paths = {};  // Paths of nested values.
};
struct ClearPayload {
  std::vector<PointId> ids;
};

// The two vector operations below also fail with POINT_NOT_FOUND if an id does not exist.
//
// UpdateVectors sets the given vectors and keeps each point's other vectors and its payload. The
// entries of `points` must not have payloads.
struct UpdateVectors {
  std::vector<Point> points;
  FilterRef condition = {};  // See UpsertPoints::condition.
};
struct DeleteVectors {
  std::vector<PointId> ids;
  std::vector<std::string> names;
};

inline constexpr size_t kIdSetChangeIdsMax = 1'000'000;

// Modifies a named, stored id set that filters can reference. The ids need not belong to existing
// points. Each shard stores the part of the set that falls in its hash range.
struct ChangeIdSet {
  enum class Kind : uint8_t {
    kReplace = 1,  // Replaces the set, or creates it.
    kAdd = 2,      // kAdd and kRemove fail if the set does not exist.
    kRemove = 3,
    kRename = 4,  // Renames the set `source`, which must exist, to `name`.
    kDelete = 5,  // Succeeds even if the set does not exist.
  };
  std::string name;  // The gateway qualifies both names (QualifyName).
  Kind kind = Kind::kReplace;
  std::vector<PointId> ids = {};  // For kReplace, kAdd and kRemove. At most kIdSetChangeIdsMax.
  std::string source = {};        // For kRename.
};

// Deletes all points and id sets of a tenant, and its key marker unless that is KeyState::kDeleted.
struct DeleteTenant {
  std::string tenant;
};

struct WriteStep;

// Several writes to the points of one shard, in one log entry. Each step sees the earlier ones. If
// a step fails, none has any effect, and no read sees only some of them (ADR 82).
struct AtomicBatch {
  std::vector<WriteStep> steps;
  // Whether to fail with CONDITION_FAILED where a step would skip a point because of its `mode` or
  // `condition`.
  bool aborts_on_failed_condition = false;
  // The shard's leader fills in the ids of the steps that have a filter, as of this log index. The
  // batch fails with UNAVAILABLE if a later write may have changed which points match.
  LogIndex read_index = {};
};

using WriteOp = std::variant<UpsertPoints, DeletePoints, SetPayload, OverwritePayload,
                             DeletePayloadKeys, ClearPayload, UpdateVectors, DeleteVectors,
                             ChangeIdSet, DeleteTenant, AtomicBatch>;

// A write to the points listed in `op` or, if `filter` is not empty, to the points that match it.
struct WriteStep {
  WriteOp op;
  FilterRef filter = {};
  Tenants tenants = {};  // For the filter, and for the ids that have no tenant yet.

  // Returns the tenant of the filter, or the empty name. A step of an AtomicBatch has at most one.
  std::string_view tenant() const { return tenants.empty() ? std::string_view() : tenants.front(); }
};

// The operations that list points or ids: all but DeleteTenant and AtomicBatch.
template <typename Op>
concept HasItems = requires(Op op) { op.points; } || requires(Op op) { op.ids; };

// Returns the points or the ids of an operation, whichever it has.
template <HasItems Op>
auto& ItemsOf(Op& op) {
  if constexpr (requires { op.points; }) {
    return op.points;
  } else {
    return op.ids;
  }
}
inline const PointId& IdOf(const Point& point) { return point.id; }
inline const PointId& IdOf(const PointId& id) { return id; }

// How a worker spent its time on a request. The phases that it had ran in this order.
struct WorkerTimes {
  uint64_t read_index_us = 0;  // Obtaining a read index, and applying the log up to it.
  uint64_t queue_us = 0;       // Waiting for a thread or, for a write, for admission and its turn.
  uint64_t execute_us = 0;     // Reading the shard.
  uint64_t commit_us = 0;      // Replicating, syncing and applying the log entry.
};

struct WriteResult {
  LogIndex index;  // Index of the write's Raft log entry.
  // Number of points inserted, replaced, deleted or modified. For an id set, the number of ids
  // added or removed. For the deletion of an id set, 1 if it existed.
  uint64_t changed_count = 0;
  std::vector<uint64_t> step_counts = {};  // For an AtomicBatch, the count of each step.
  WorkerTimes times = {};
};

// The parts of a point that a response includes in addition to its id.
struct Select {
  bool payload = false;
  bool vectors = false;
  std::vector<std::string> vector_names;  // Used if `vectors` is set. Empty selects all.
  // Used if `payload` is set: the payload paths to return (see SelectPaths) or to omit. At most one
  // of the two lists is non-empty. The shard may return more than was selected, so the REST and
  // gRPC handlers must still apply the client's exact selection.
  std::vector<PayloadPath> payload_include = {};
  std::vector<PayloadPath> payload_exclude = {};

  bool includes_payload_or_vectors() const { return payload || vectors; }
  bool operator==(const Select&) const = default;
};

// A dense, sparse or multivector query that stored vectors are compared with.
struct QueryVector {
  std::vector<float> values;
  std::vector<uint32_t> indices = {};  // See NamedVector::indices.

  bool operator==(const QueryVector&) const = default;
};

// Scores a point by its similarities s(v) to several example vectors. A higher score is better for
// every metric. For distance metrics, s is the negated distance (the negated squared distance for
// l2).
struct ExampleScoring {
  enum class Kind : uint8_t {
    // Uses the most similar example: sigmoid(s) if that example is one of `positives`, otherwise
    // -sigmoid(s).
    kBestScore = 1,
    kSumScores = 2,  // The sum of s over the positives minus the sum over the negatives.
    // Each (positive, negative) pair contributes +1 if the point is nearer to the positive, and -1
    // if it is nearer to the negative. Points are ranked by the sum over all pairs first, and then
    // by their similarity to the query vector.
    kDiscover = 3,
    // The sum over all pairs of x / (1 - x), where x = min(0, s(positive) - s(negative)). A point
    // that is nearer to the positive in every pair gets the highest score, 0.
    kContext = 4,
    kWeightedSum = 5,  // The sum of weight * s over the positives. There are no negatives.
  };
  Kind kind = Kind::kBestScore;
  std::vector<QueryVector> positives;
  // For kDiscover and kContext, paired with `positives` by position.
  std::vector<QueryVector> negatives;
  std::vector<float> weights = {};  // kWeightedSum only: one per positive, of any sign.
};

// Identifies a text index. Shards do not store the definitions of indexes.
struct IndexedText {
  PayloadPath path;
  TextAnalysis analysis;
};

inline constexpr size_t kTextFieldsMax = 16;
inline constexpr size_t kTermPatternsMax = 32;

// Scores a point by BM25: the sum of weight * f * (k + 1) / (f + k * (1 - b + b * length /
// average_length)) over the terms that it has, where f is the term's frequency in the field.
struct TextScoring {
  struct Field {
    IndexedText index;
    float average_length = 1;
    std::vector<std::pair<std::string, float>> terms;  // With positive weights, which include IDF.
  };
  std::vector<Field> fields;
  float k = 0;
  float b = 0;
};

struct SearchQuery {
  std::string vector_name;  // Empty for the default vector field.
  std::vector<float> vector;
  uint32_t k = 10;
  model::SearchParams params = {};
  // Pagination cursor: the score and id of the last hit of an earlier identical search. Results
  // continue after that hit. Ties are ordered by id, so equal scores cause neither duplicates nor
  // gaps.
  struct Hit {
    float score = 0;
    PointId id;
  };
  std::optional<Hit> after;
  // Offset pagination: how many of the k hits were already returned by earlier pages. The search
  // tries to visit the same candidates as the searches for those pages, so that the pages are
  // consistent. Cannot be combined with `after`.
  uint32_t offset = 0;
  // Only matching points are returned.
  FilterRef filter = {};
  std::vector<uint32_t> indices = {};  // Indices of `vector`, if it is sparse.
  // If set, points are scored against these examples instead of only against `vector`.
  std::optional<ExampleScoring> examples = {};
  // If set, points are scored by their text, and the members about vectors are unused.
  std::optional<TextScoring> text = {};
};

// Describes how a shard executed a search.
struct SearchExplanation {
  std::string plan;             // Plan name in snake_case, such as "hnsw" or "order_by_id".
  uint64_t matching_count = 0;  // Number of points that match the filter.
  uint64_t compared_count = 0;  // Number of vectors compared with the query.
  // Name and duration of each phase, in order.
  std::vector<std::pair<std::string, uint64_t>> phases_us;
  uint64_t vector_read_count = 0;  // Number of vectors that the index read from disk.
  // For dense vectors. See Explanation in vectron.proto.
  uint32_t ef = 0;
  std::string index_reason = {};
};

// A sort key: a number, or a time in microseconds since the Unix epoch. uint64_t is used for
// integers above INT64_MAX.
using OrderValue = std::variant<int64_t, double, uint64_t>;

// A stored point, restricted to the parts that Select requested.
struct Record {
  PointId id;
  uint64_t version = 0;  // Log index of the point's last write.
  std::vector<NamedVector> vectors;
  std::string payload;                         // Empty if there is none.
  std::optional<OrderValue> order_value = {};  // Set by a scroll with `order_by`.
  // Whether the tenant's name is a string although it consists of digits. See KeyState::kString.
  bool has_string_key = false;
};

inline size_t ContentBytes(const NamedVector& vector) {
  return vector.values.size() * sizeof(float) + vector.indices.size() * sizeof(uint32_t);
}
// Returns the size that counts toward Limits::response_bytes_max.
inline size_t ContentBytes(const Record& record) {
  size_t bytes = record.payload.size();
  for (const NamedVector& vector : record.vectors) bytes += ContentBytes(vector);
  return bytes;
}

struct ScoredRecord {
  Record record;
  float score = 0;  // The user-visible score; see Metric.
};

// Returns the approximate size in memory, which counts toward the request's memory budget.
inline size_t MemoryBytes(const Record& record) {
  return sizeof(ScoredRecord) + record.id.key_bytes() +
         record.vectors.size() * sizeof(NamedVector) + ContentBytes(record);
}
inline size_t MemoryBytes(const ScoredRecord& hit) { return MemoryBytes(hit.record); }
template <typename T>
size_t MemoryBytes(const std::vector<T>& items) {
  size_t bytes = 0;
  for (const T& item : items) bytes += MemoryBytes(item);
  return bytes;
}

// Orders points by the numbers and datetimes in a payload field. A point appears once per value,
// and not at all if it has no value.
struct OrderBy {
  PayloadPath path;
  bool is_descending = false;
  std::optional<OrderValue> start_from;  // Inclusive.
};

// Requests one page of points in id order. The page ends early if it reaches the byte limit.
struct ScrollQuery {
  std::optional<PointId> from;  // Inclusive.
  uint32_t limit = 10;
  FilterRef filter = {};
  // Alternatives to id order, which support neither `from` nor pagination. `order_by` sorts by a
  // payload field and breaks ties by id. `sample_seed` sorts by a hash of the seed and the id,
  // which yields a random sample.
  std::optional<OrderBy> order_by = {};
  std::optional<uint64_t> sample_seed = {};
  // If not empty, the name of a stored id set. The scroll then lists the ids in that set instead of
  // the shard's points.
  std::string id_set = {};
  bool explain = false;  // Requests a SearchExplanation in the response.
};

struct ScrollPage {
  std::vector<Record> records;
  std::optional<PointId> next;  // The first id of the next page, if there is one.
  std::optional<SearchExplanation> explanation = {};
};

// Counts the points that have each value of a payload field (a facet).
struct FieldAggregation {
  PayloadPath path;     // A field of strings, numbers or booleans.
  uint32_t limit = 10;  // Number of most frequent values to return. 0 returns all.
  // The gateway sets the remaining members.
  bool merges_uuids = false;      // Count all spellings of a UUID under its canonical form.
  bool counts_fractions = false;  // Release 2.0 cannot read them in a response.
  // If not 0, the shard ignores `limit`, and returns the smallest values that fit in this size.
  uint64_t page_bytes_max = 0;
  std::optional<AggregationValue> from = {};  // The start of that page, inclusive.
};
// For each dimension in `indices`, counts the points whose sparse vector contains that dimension.
struct SparseIndexAggregation {
  std::string vector_name;
  std::vector<uint32_t> indices;  // In ascending order.
};
// Counts the points whose text has each of `terms`, and each of the first terms that match a
// pattern (see FindTerms).
struct TermAggregation {
  IndexedText index;
  std::vector<std::string> terms = {};
  std::vector<TermPattern> patterns = {};
};
// Counts the ids in stored id sets.
struct IdSetAggregation {
  std::string name;  // Empty selects all sets.
};
// Lists tenants in name order.
struct TenantAggregation {
  std::string from = {};  // Inclusive.
  uint32_t limit = 100;
};
struct AggregationQuery {
  std::variant<FieldAggregation, StatisticsAggregation, SparseIndexAggregation, TermAggregation,
               IdSetAggregation, TenantAggregation>
      spec;
  FilterRef filter = {};  // Must be empty for the last two.
};
struct AggregationResult {
  // Number of points that match the filter. A SparseIndexAggregation counts only the points that
  // have a vector in the field `vector_name`, and a TermAggregation those that have a term.
  uint64_t point_count = 0;
  // For a FieldAggregation, sorted by descending count and then by value, except that a shard's
  // page is in value order. For a SparseIndexAggregation, one entry per element of `indices`, in
  // the same order. For an IdSetAggregation or a TermAggregation, sorted by set name or term,
  // without zero counts of terms.
  std::vector<std::pair<AggregationValue, uint64_t>> counts;
  std::vector<TenantUsage> tenants = {};  // For a TenantAggregation.
  uint64_t length_sum = 0;                // For a TermAggregation, the total length of the texts.
  std::optional<AggregationValue> next = {};  // The start of a FieldAggregation's next page.
  // For a StatisticsAggregation: the summary of all points, and that of each group, sorted by
  // value.
  Statistics statistics = {};
  std::vector<StatisticsGroup> groups = {};
};

enum class Consistency {
  kLinearizable,  // Sees every write acknowledged before the read began.
  kSession,       // Sees at least the writes recorded in the session token.
  kEventual,      // Reads the current state of any replica, which may be stale.
};

// The highest log index that a client has observed on each shard.
struct SessionToken {
  std::vector<std::pair<ShardId, LogIndex>> seen;
};

// The number of points that have a vector in a derived field.
struct DerivedCount {
  std::string field;
  uint64_t count = 0;
};

// The codes that the graph of a field with Quantization::kAuto uses.
struct FieldCodes {
  std::string field;
  uint32_t bits = 0;   // Per dimension.
  std::string reason;  // See Stats.Codes in vectron.proto.
};

struct ShardStats {
  uint64_t point_count = 0;
  uint64_t indexed_vector_count = 0;    // Vectors in the graph, summed over all vector fields.
  uint64_t unindexed_vector_count = 0;  // Not yet in the graph, so searched by an exact scan.
  uint64_t index_bytes = 0;             // In memory.
  uint64_t store_bytes = 0;             // On disk.
  LogIndex applied;
  uint64_t unindexed_payload_count = 0;  // Points not yet added to the payload indexes.
  // The size of the points' vectors in their datatypes, without indexes or deleted points.
  uint64_t vector_bytes = 0;
  // Recent averages. A write is one log entry.
  uint64_t searches_per_second = 0;
  uint64_t writes_per_second = 0;
  // The vector fields that an IVF index serves. In a sum, each appears once for each such shard.
  std::vector<std::string> ivf_fields = {};
  // The part of `index_bytes` that the replica would save with the smallest kinds of index.
  uint64_t shrinkable_index_bytes = 0;
  // For the fields that are derived or have an alternate. In a sum, each appears once per shard.
  std::vector<DerivedCount> derived_counts = {};
  // Changes with the points, and is equal on all replicas. 0 without derived fields.
  uint64_t points_hash = 0;
  // In a sum, each field has the entry of the shard with the fewest bits.
  std::vector<FieldCodes> codes = {};
  // The replica cannot be searched, because its indexes do not fit. False in a sum.
  bool lacks_index_memory = false;
};

}  // namespace vectron
