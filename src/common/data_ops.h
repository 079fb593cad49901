#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "common/ids.h"
#include "common/payload/path.h"
#include "common/point.h"

// The reads and writes that a shard understands, as plain values. The gateway
// makes them, the worker checks them again, the shard carries them out.

namespace vectron {

// Writes. Each is applied to one shard whole or not at all.

enum class UpdateMode : uint8_t {
  kUpsert = 1,
  kInsertOnly = 2,  // points that are there stay as they are
  kUpdateOnly = 3,  // points that are not there do not come to be
};

// Inserts or replaces. Where an id appears twice, the last one wins.
struct UpsertPoints {
  std::vector<Point> points;
  UpdateMode mode = UpdateMode::kUpsert;
  // Points that are there and do not pass it stay as they are: as SearchQuery::filter.
  std::string condition = {};
};
// Ids that are not there are ignored.
struct DeletePoints {
  std::vector<PointId> ids;
};
// The four below fail with POINT_NOT_FOUND, changing nothing, if an id is missing.
// Merges the members of `payload` (a JSON object) into the points', or into the object that is at
// a place in them; those that are null are removed from it.
struct SetPayload {
  std::vector<PointId> ids;
  std::string payload;
  PayloadPath at = {};  // without "[]"
};
struct OverwritePayload {
  std::vector<PointId> ids;
  std::string payload;
};
struct DeletePayloadKeys {
  std::vector<PointId> ids;
  std::vector<std::string> keys;        // top-level
  std::vector<PayloadPath> paths = {};  // to others
};
struct ClearPayload {
  std::vector<PointId> ids;
};

// These two as well. The points get these vectors, and keep their others and their payloads (so
// that `points` have none).
struct UpdateVectors {
  std::vector<Point> points;
  std::string condition = {};  // as in UpsertPoints
};
struct DeleteVectors {
  std::vector<PointId> ids;
  std::vector<std::string> names;
};

inline constexpr size_t kIdSetChangeIdsMax = 1'000'000;

// Changes a set of ids that is stored under a name, for filters to name it. Its ids need not be
// those of points. Every shard has the part of each set that lies in its range.
struct ChangeIdSet {
  enum class Kind : uint8_t {
    kReplace = 1,  // or makes it
    kAdd = 2,      // this one and the next fail if there is none
    kRemove = 3,
    kTake = 4,    // what `source` has; which is gone then; it must be there
    kDelete = 5,  // there may be none
  };
  std::string name;
  Kind kind = Kind::kReplace;
  std::vector<PointId> ids = {};  // of the first three, at most kIdSetChangeIdsMax
  std::string source = {};        // of kTake
};

using WriteOp =
    std::variant<UpsertPoints, DeletePoints, SetPayload, OverwritePayload, DeletePayloadKeys,
                 ClearPayload, UpdateVectors, DeleteVectors, ChangeIdSet>;

struct WriteResult {
  LogIndex index;  // of the log entry that did it
  // Points inserted, replaced, deleted or altered. Of a set: ids that are in it now or no more; of
  // its deletion, 1 if it was there.
  uint64_t changed_count = 0;
};

// Identifies a write for exactly-once: a retry after a lost answer carries the
// same session and sequence, and is applied once. `acked_below`: the session has
// seen the outcomes of all sequences below and will never retry them.
struct WriteSession {
  uint64_t session = 0;  // random, one a client process; 0: no session, no retry
  uint64_t sequence = 0;
  uint64_t acked_below = 0;
};

// Which parts of a point an answer carries besides its id.
struct Select {
  bool payload = false;
  bool vectors = false;
  std::vector<std::string> vector_names;  // of `vectors`; empty: all
  // Of `payload`: the only paths needed (see SelectPaths), or else those not needed. The response
  // may have more, so front ends apply the client's exact selection.
  std::vector<PayloadPath> payload_include = {};
  std::vector<PayloadPath> payload_exclude = {};

  bool anything() const { return payload || vectors; }
  bool operator==(const Select&) const = default;
};

// What vectors are compared with.
struct QueryVector {
  std::vector<float> values;
  std::vector<uint32_t> indices = {};  // as in NamedVector

  bool operator==(const QueryVector&) const = default;
};

// Scores made of the similarities s(v) to several vectors, the larger the better, whatever the
// metric (for distances, s is the negated distance; under l2, its negated square).
struct ExampleScoring {
  enum class Kind : uint8_t {
    // Of the example that is most similar: sigmoid(s) if it is a positive one, else -sigmoid(s).
    kBestScore = 1,
    kSumScores = 2,  // of all positives, less that of all negatives
    // How many pairs have their positive nearer than their negative, less the others, and then the
    // similarity to the query's vector.
    kDiscover = 3,
    // Of all pairs: x / (1 - x) with x = min(0, s(positive) - s(negative)), so that all that lie on
    // the right side of
    // each pair are equal.
    kContext = 4,
  };
  Kind kind = Kind::kBestScore;
  std::vector<QueryVector> positives;
  std::vector<QueryVector> negatives;  // of kDiscover and kContext: those of the pairs, in order
};

struct SearchQuery {
  std::string vector_name;  // "" is the unnamed default vector
  std::vector<float> vector;
  uint32_t k = 10;
  uint32_t ef = 0;  // 0: the collection's ef_search
  bool exact = false;
  // Worse scores are left out: at most this for l2, at least this otherwise.
  std::optional<float> score_threshold;
  // The last hit of an earlier search for the same, by the score and id that it had: the answer
  // goes on behind it. What has a score that is as good comes in the order of ids, so nothing is
  // there twice, nor left out because of it.
  struct Hit {
    float score = 0;
    PointId id;
  };
  std::optional<Hit> after;
  // Of the k, so many were shown before, as other searches found them: this one looks as far as
  // these did, mostly, so that it finds the same. Not together with `after`.
  uint32_t offset = 0;
  // Only points that pass are hits: the JSON of a filter (common/payload/filter.h), "" for none.
  std::string filter = {};
  std::vector<uint32_t> indices = {};  // of a sparse `vector`
  // Scores by these, and not by nearness to `vector` alone.
  std::optional<ExampleScoring> examples = {};
  bool explain = false;  // the answer says how it was found
};

// How a shard went about a search.
struct SearchExplanation {
  std::string plan;             // "scan", "walk" ...
  uint64_t matching_count = 0;  // points that pass the filter
  uint64_t compared_count = 0;  // vectors that the query was compared with
  std::vector<std::pair<std::string, uint64_t>> phases_us;  // name and microseconds, in order
};

// What points are ordered by: a number, or a time in microseconds since 1970 in UTC.
// uint64_t is used for integers above INT64_MAX.
using OrderValue = std::variant<int64_t, double, uint64_t>;

// A stored point, as far as Select asked for it.
struct Record {
  PointId id;
  uint64_t version = 0;  // log index of its last write
  std::vector<NamedVector> vectors;
  std::string payload;                         // "" for none
  std::optional<OrderValue> order_value = {};  // of a scroll by a field
};

inline size_t ContentBytes(const NamedVector& vector) {
  return vector.values.size() * sizeof(float) + vector.indices.size() * sizeof(uint32_t);
}
// What Limits::response_bytes_max counts.
inline size_t ContentBytes(const Record& record) {
  size_t bytes = record.payload.size();
  for (const NamedVector& vector : record.vectors) bytes += ContentBytes(vector);
  return bytes;
}

struct ScoredRecord {
  Record record;
  float score = 0;  // as users see it: see Metric
};

// Approximate size in memory, as a request's budget is charged.
inline size_t MemoryBytes(const Record& record) {
  return sizeof(ScoredRecord) + (record.id.is_number() ? 0 : record.id.text().size()) +
         record.vectors.size() * sizeof(NamedVector) + ContentBytes(record);
}
inline size_t MemoryBytes(const ScoredRecord& hit) { return MemoryBytes(hit.record); }
template <typename T>
size_t MemoryBytes(const std::vector<T>& items) {
  size_t bytes = 0;
  for (const T& item : items) bytes += MemoryBytes(item);
  return bytes;
}

// By the numbers and dates that a field has. A point that has several is there once for each, one
// that has none is not.
struct OrderBy {
  PayloadPath path;
  bool is_descending = false;
  std::optional<OrderValue> start_from;  // inclusive
};

// One page of the ids' order. It ends early where its points have enough bytes.
struct ScrollQuery {
  std::optional<PointId> from;  // inclusive
  uint32_t limit = 10;
  std::string filter = {};  // as in SearchQuery
  // Instead of the ids' order, and without `from` and a next page: by a field, ties by id; or by a
  // hash of this number and the id, which makes a random sample.
  std::optional<OrderBy> order_by = {};
  std::optional<uint64_t> sample_seed = {};
  // Instead of points: the ids of the stored set with this name, without anything else.
  std::string id_set = {};
  bool explain = false;  // as in SearchQuery
};

struct ScrollPage {
  std::vector<Record> records;
  std::optional<PointId> next;  // where the next page begins, if there is one
  std::optional<SearchExplanation> explanation = {};
};

// How many points have what: the values of a field, or the indices of a sparse vector.
struct FieldTally {
  PayloadPath path;     // to strings, whole numbers or booleans
  uint32_t limit = 10;  // the most frequent values; 0: all
  // Count all spellings of a UUID under its canonical form. Set by the gateway.
  bool merges_uuids = false;
};
struct IndexTally {
  std::string vector_name;
  std::vector<uint32_t> indices;  // ascending
};
// How many ids stored sets have.
struct IdSetTally {
  std::string name;  // "": all of them
};
struct TallyQuery {
  std::variant<FieldTally, IndexTally, IdSetTally> of;
  std::string filter = {};  // as in SearchQuery; none of an IdSetTally
};
// uint64_t is used only for integers above INT64_MAX.
using TallyValue = std::variant<std::string, int64_t, bool, uint64_t>;
struct TallyResult {
  // Points that pass the filter, and, of an IndexTally, have the vector.
  uint64_t point_count = 0;
  // Most frequent first, ties by value; of an IndexTally, one for each of `indices`, in order; of
  // an IdSetTally, by name.
  std::vector<std::pair<TallyValue, uint64_t>> counts;
};

enum class Consistency {
  kLinearizable,  // sees every write acknowledged before the read began
  kSession,       // sees at least what the session token names
  kEventual,      // any replica, as it stands
};

// What a client has seen: the highest log index of each shard.
struct SessionToken {
  std::vector<std::pair<ShardId, LogIndex>> seen;
};

struct ShardStats {
  uint64_t point_count = 0;
  uint64_t linked_count = 0;   // vectors in the graph, over all named vectors
  uint64_t pending_count = 0;  // vectors in the exactly searched tail
  uint64_t index_bytes = 0;    // memory
  uint64_t store_bytes = 0;    // on disk
  LogIndex applied;
  uint64_t unindexed_count = 0;  // points whose payloads are yet to be read for payload indexes
};

}  // namespace vectron
