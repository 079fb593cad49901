#include "cli/standby/verification.h"

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "cli/json_output.h"
#include "cli/standby/feed_reader.h"
#include "model/write_codec.h"
#include "model/write_op.h"
#include "standby/mirror_plan.h"

namespace vectron::cli {
namespace {

// What a change feed has brought.
struct Contents {
  absl::flat_hash_map<PointId, size_t> points;  // A hash of each.
  std::map<std::string, std::set<PointId>> id_sets;

  void Apply(WriteOp op, const HashRange& range) {
    if (auto* const upsert = std::get_if<UpsertPoints>(&op)) {
      for (Point& point : upsert->points)
        points[std::move(point.id)] = std::hash<std::string>()(point.payload);
    } else if (const auto* const deletion = std::get_if<DeletePoints>(&op)) {
      for (const PointId& id : deletion->ids) points.erase(id);
    } else if (const auto* const change = std::get_if<ChangeIdSet>(&op)) {
      ApplyToSet(*change, range);
    }
  }

  void ApplyToSet(const ChangeIdSet& change, const HashRange& range) {
    using Kind = ChangeIdSet::Kind;
    if (change.kind == Kind::kRemove && !id_sets.contains(change.name)) return;
    std::set<PointId>& ids = id_sets[change.name];
    if (change.kind == Kind::kReplace || change.kind == Kind::kDelete)
      std::erase_if(ids, [&](const PointId& id) { return range.Contains(id.ShardingHash()); });
    for (const PointId& id : change.ids) {
      if (change.kind == Kind::kRemove) {
        ids.erase(id);
      } else {
        ids.insert(id);
      }
    }
    if (change.kind == Kind::kDelete && ids.empty()) id_sets.erase(change.name);
  }
};

struct Comparison {
  std::string collection;
  uint64_t equal_count = 0;
  uint64_t changing_count = 0;  // Points and id sets that were written during the check.
  uint64_t difference_count = 0;
  std::vector<std::string> examples = {};

  void AddDifference(std::string description) {
    constexpr size_t kExamplesMax = 10;
    if (++difference_count <= kExamplesMax) examples.push_back(std::move(description));
  }
};

// Waits until the standby has all writes that were acknowledged before this call.
Status AwaitStandby(Client* standby) {
  constexpr std::chrono::seconds kWaitMax{120};
  const TimePoint start = SystemRuntime().Now();
  while (true) {
    const std::chrono::duration<double> waited = SystemRuntime().Now() - start;
    VECTRON_ASSIGN_OR_RETURN(const peer::Description status, DescribeCluster(standby));
    if (status.has_lag_seconds() && status.lag_seconds() < waited.count()) return OkStatus();
    if (waited > kWaitMax || (waited.count() > 5 && !status.standby().error().empty())) {
      return MakeError(Reason::kUnavailable,
                       "the standby does not catch up; see `vectron standby status`");
    }
    SystemRuntime().SleepFor(std::chrono::milliseconds(100));
  }
}

std::string NameOf(const PointId& id) {
  return id.has_tenant() ? fmt::format("point {} of tenant '{}'", id.ToString(), id.tenant())
                         : "point " + id.ToString();
}

// Compares two maps, except for the keys in `changed`.
template <typename Map, typename Keys, typename Name>
void CompareEntries(const Map& expected, const Map& found, const Keys& changed, const Name& name,
                    Comparison* result) {
  for (const auto& [key, value] : expected) {
    const auto other = found.find(key);
    if (other != found.end() && other->second == value) {
      ++result->equal_count;
    } else if (changed.contains(key)) {
      ++result->changing_count;
    } else {
      result->AddDifference(name(key) + (other == found.end() ? " is missing" : " differs"));
    }
  }
  for (const auto& [key, value] : found) {
    if (expected.contains(key)) continue;
    if (changed.contains(key)) {
      ++result->changing_count;
    } else {
      result->AddDifference(name(key) + " is only on the standby");
    }
  }
}

// The standby is read at a time between the two reads of the primary. So whatever the second of
// those does not mention must be equal.
Status CompareRange(Client* standby, peer::ReadChangesRequest of_mirror, Client* primary,
                    peer::ReadChangesRequest of_source, Comparison* result) {
  const auto read_into = [](Client* client, peer::ReadChangesRequest* request, Contents* contents) {
    request->set_hashes_content(true);
    return ReadFeed(client, request, [&](WriteOp op, const HashRange& range) {
      contents->Apply(std::move(op), range);
      return OkStatus();
    });
  };
  Contents expected;
  Contents found;
  VECTRON_RETURN_IF_ERROR(read_into(primary, &of_source, &expected));
  VECTRON_RETURN_IF_ERROR(AwaitStandby(standby));
  VECTRON_RETURN_IF_ERROR(read_into(standby, &of_mirror, &found));
  absl::flat_hash_set<PointId> changed_points;
  std::set<std::string> changed_sets;
  VECTRON_RETURN_IF_ERROR(ReadFeed(primary, &of_source, [&](const WriteOp& op, const HashRange&) {
    if (const auto* const set = std::get_if<ChangeIdSet>(&op)) {
      changed_sets.insert(set->name);
    } else {
      ForEachId(op, [&](const PointId& id) { changed_points.insert(id); });
    }
    return OkStatus();
  }));
  CompareEntries(expected.points, found.points, changed_points, NameOf, result);
  const uint64_t point_count = result->equal_count;
  const auto set_name = [](const std::string& name) {
    return fmt::format("id set '{}'", UnqualifiedName(name));
  };
  CompareEntries(expected.id_sets, found.id_sets, changed_sets, set_name, result);
  result->equal_count = point_count;
  return OkStatus();
}

void Print(const Comparison& result) {
  fmt::print("{}: {} points are equal", result.collection, result.equal_count);
  if (result.changing_count > 0)
    fmt::print(", {} were written during the check", result.changing_count);
  if (result.difference_count > 0) fmt::print(", {} DIFFER", result.difference_count);
  fmt::print("\n");
  for (const std::string& example : result.examples) fmt::print("  {}\n", example);
}

void WriteComparison(const Comparison& result, JsonWriter* json) {
  json->Begin('{').Key("collection").Value(result.collection);
  json->Key("equal_count").Value(result.equal_count);
  json->Key("changing_count").Value(result.changing_count);
  json->Key("difference_count").Value(result.difference_count).Key("examples").Begin('[');
  for (const std::string& example : result.examples) json->Value(example);
  json->End(']').End('}');
}

std::string FieldsOf(const CollectionMessage& collection) {
  std::string fields;
  for (const auto& field : collection.settings().vectors()) fields += field.SerializeAsString();
  return fields;
}

}  // namespace

StatusOr<bool> VerifyStandby(Client* standby, Client* primary, bool prints_json) {
  // The command holds this many shards' points in memory at a time.
  constexpr int kShardsPerPass = 4;
  VECTRON_ASSIGN_OR_RETURN(const peer::Description sources, DescribeCluster(primary));
  VECTRON_ASSIGN_OR_RETURN(peer::Description mirrors, DescribeCluster(standby));
  if (mirrors.standby().stage() == internal::placement::Standby::PRIMARY ||
      mirrors.standby().remote_id() != sources.cluster_id()) {
    return InvalidArgument("the cluster at --server is not a standby of the other one");
  }
  VECTRON_RETURN_IF_ERROR(AwaitStandby(standby));
  VECTRON_ASSIGN_OR_RETURN(mirrors, DescribeCluster(standby));
  bool are_equal = true;
  size_t compared_count = 0;
  JsonOutput json;
  json.Key("collections").Begin('[');
  for (const CollectionMessage& source : sources.collections()) {
    Comparison result{source.settings().name()};
    const CollectionMessage* const mirror = FindMirror(mirrors, sources, source);
    if (mirror == nullptr && !standby::IsListed(mirrors.standby(), result.collection)) continue;
    if (mirror == nullptr) result.AddDifference("the collection is missing");
    for (int i = 0; mirror != nullptr && i < source.shards_size(); i += kShardsPerPass) {
      const int last = std::min(i + kShardsPerPass, source.shards_size()) - 1;
      const HashRange range{source.shards(i).first(), source.shards(last).last()};
      auto of_mirror = MakeFeedRequest(mirrors, *mirror, internal::FeedRead::COPY);
      auto of_source = MakeFeedRequest(sources, source, internal::FeedRead::COPY);
      ToProto(range, of_mirror.mutable_feed()->mutable_range());
      ToProto(range, of_source.mutable_feed()->mutable_range());
      VECTRON_RETURN_IF_ERROR(Annotate(
          CompareRange(standby, of_mirror, primary, of_source, &result), result.collection));
    }
    if (result.difference_count != 0) {
      VECTRON_ASSIGN_OR_RETURN(const peer::Description now, DescribeCluster(primary));
      const auto has_same_fields = [&](const CollectionMessage& other) {
        return other.id() == source.id() && FieldsOf(other) == FieldsOf(source);
      };
      if (std::none_of(now.collections().begin(), now.collections().end(), has_same_fields)) {
        return MakeError(
            Reason::kUnavailable,
            fmt::format("the vector fields of '{}' have changed meanwhile; run the command again",
                        result.collection));
      }
    }
    ++compared_count;
    are_equal &= result.difference_count == 0;
    prints_json ? WriteComparison(result, &json) : Print(result);
  }
  if (compared_count == 0 && !mirrors.standby().collections().empty())
    return InvalidArgument("the primary has none of the collections that the standby lists");
  json.End(']').Key("equal").Value(are_equal);
  fmt::print("{}", prints_json ? json.Finish()
                   : are_equal ? "The standby has the same points as the primary.\n"
                               : "The standby DIFFERS from the primary.\n");
  return are_equal;
}

}  // namespace vectron::cli
