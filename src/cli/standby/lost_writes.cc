#include "cli/standby/lost_writes.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <span>
#include <variant>

#include "cli/json_output.h"
#include "cli/standby/feed_reader.h"
#include "model/derived_vectors.h"
#include "model/standby.h"
#include "model/vector_config_codec.h"
#include "standby/mirror_plan.h"
#include "standby/remote_cluster.h"

namespace vectron::cli {
namespace {

template <typename T>
void WriteNumbers(std::span<const T> numbers, JsonWriter* json) {
  json->Begin('[');
  for (const T number : numbers) json->Value(number);
  json->End(']');
}

// Writes changes in the form that the REST API takes.
class LineWriter {
 public:
  LineWriter(const CollectionMessage& collection, std::ostream* file)
      : settings_(collection.settings()), file_(*file) {}

  uint64_t count() const { return count_; }

  void Write(const WriteOp& op) {
    if (const auto* const upsert = std::get_if<UpsertPoints>(&op)) {
      for (const Point& point : upsert->points) WritePoint(point);
    } else if (const auto* const deletion = std::get_if<DeletePoints>(&op)) {
      for (const PointId& id : deletion->ids) {
        Begin(id.tenant()).Key("id").Value(id).Key("deleted").Value(true);
        End();
      }
    } else if (const auto* const set = std::get_if<ChangeIdSet>(&op)) {
      if (KeyStateOfMarker(set->name) == KeyState::kImplicit) WriteIdSet(*set);
    }
  }

 private:
  JsonWriter& Begin(std::string_view tenant) {
    line_.clear();
    json_.Begin('{').Key("collection").Value(settings_.name());
    return tenant.empty() ? json_ : json_.Key("shard_key").Value(tenant);
  }
  void End() {
    json_.End('}');
    file_ << line_ << '\n';
    ++count_;
  }

  void WritePoint(const Point& point) {
    Begin(point.id.tenant()).Key("id").Value(point.id);
    // A line break can occur in a payload only as white space.
    std::string payload = point.payload.empty() ? "{}" : point.payload;
    std::replace_if(
        payload.begin(), payload.end(), [](char c) { return c == '\n' || c == '\r'; }, ' ');
    json_.Key("payload").Raw(payload).Key("vector").Begin('{');
    for (const NamedVector& vector : point.vectors) {
      // The server derives these from the payload.
      if (vector.text_hash == 0 && !IsAlternateName(vector.name)) WriteVector(vector);
    }
    json_.End('}');
    End();
  }

  void WriteVector(const NamedVector& vector) {
    const auto field = std::find_if(settings_.vectors().begin(), settings_.vectors().end(),
                                    [&](const auto& other) { return other.name() == vector.name; });
    if (field == settings_.vectors().end()) return;
    const VectorConfig config = DecodeVectorConfig(*field).value_or(VectorConfig());
    const std::span<const float> values = vector.values;
    json_.Key(vector.name);
    if (config.kind == VectorKind::kSparse) {
      WriteNumbers<uint32_t>(vector.indices, &json_.Begin('{').Key("indices"));
      WriteNumbers(values, &json_.Key("values"));
      json_.End('}');
    } else if (config.kind == VectorKind::kMulti && config.dimension > 0) {
      json_.Begin('[');
      for (size_t i = 0; i + config.dimension <= values.size(); i += config.dimension)
        WriteNumbers(values.subspan(i, config.dimension), &json_);
      json_.End(']');
    } else {
      WriteNumbers(values, &json_);
    }
  }

  // A set that was replaced has a line for each shard, with the ids that fall into it.
  void WriteIdSet(const ChangeIdSet& set) {
    using Kind = ChangeIdSet::Kind;
    Begin(TenantOfName(set.name)).Key("id_set").Value(UnqualifiedName(set.name));
    if (set.kind == Kind::kDelete) {
      json_.Key("deleted").Value(true);
    } else {
      json_.Key(set.kind == Kind::kReplace ? "has" : set.kind == Kind::kAdd ? "added" : "removed");
      json_.Begin('[');
      for (const PointId& id : set.ids) json_.Value(id);
      json_.End(']');
    }
    End();
  }

  const internal::placement::CollectionSettings& settings_;
  std::ostream& file_;
  std::string line_;
  JsonWriter json_{&line_};
  uint64_t count_ = 0;
};

struct Exported {
  uint64_t count = 0;
  std::string whole_because;  // Empty if only the missing changes were exported.
};

StatusOr<Exported> ExportCollection(Client* promoted, const CollectionMessage* mirror,
                                    Client* former, peer::ReadChangesRequest request,
                                    LineWriter* lines) {
  const auto write = [&](const WriteOp& op, const HashRange&) {
    lines->Write(op);
    return OkStatus();
  };
  std::string whole_because = "the promoted cluster has no copy of it";
  if (mirror != nullptr) {
    peer::GetPositionsRequest question;
    question.set_collection(mirror->settings().name());
    VECTRON_ASSIGN_OR_RETURN(
        const auto progress,
        ReadFromCluster<internal::FeedProgress>(promoted, standby::kGetPositionsMethod, question));
    *request.mutable_feed()->mutable_positions() = progress.positions();
    const Status read = ReadFeed(former, &request, write);
    if (read.ok()) return Exported{lines->count()};
    if (ReasonOf(read) != Reason::kCursorExpired) return read;
    whole_because = "its changes since the promotion are no longer kept";
  }
  request.mutable_feed()->clear_positions();
  request.mutable_feed()->set_start(internal::FeedRead::COPY);
  VECTRON_RETURN_IF_ERROR(ReadFeed(former, &request, write));
  return Exported{lines->count(), whole_because};
}

}  // namespace

Status ExportLostWrites(Client* promoted, Client* former, const std::string& path,
                        bool prints_json) {
  VECTRON_ASSIGN_OR_RETURN(const peer::Description ours, DescribeCluster(promoted));
  VECTRON_ASSIGN_OR_RETURN(const peer::Description theirs, DescribeCluster(former));
  if (ours.standby().stage() != internal::placement::Standby::PRIMARY ||
      ours.standby().remote_id() != theirs.cluster_id()) {
    return InvalidArgument(
        "the cluster at --server must be a promoted standby, and the other one its former primary");
  }
  std::error_code error;
  if (std::filesystem::exists(path, error)) return InvalidArgument(path + " already exists");
  const std::string partial = path + ".partial";
  std::ofstream file(partial, std::ios::binary);
  const Status unwritable = MakeError(Reason::kUnavailable, "cannot write " + partial);
  if (!file) return unwritable;
  std::string report;
  JsonOutput json;
  json.Key("collections").Begin('[');
  for (const CollectionMessage& source : theirs.collections()) {
    const std::string& name = source.settings().name();
    const CollectionMessage* const mirror = FindMirror(ours, theirs, source);
    // It has been replaced by a copy of the promoted cluster's.
    const bool is_replaced =
        mirror == nullptr &&
        source.settings().policies().origin().cluster_id() == ours.cluster_id() &&
        IsMirror(source.settings().policies());
    if (is_replaced || (mirror == nullptr && !standby::IsListed(ours.standby(), name))) continue;
    LineWriter lines(source, &file);
    const auto exported =
        ExportCollection(promoted, mirror, former,
                         MakeFeedRequest(theirs, source, internal::FeedRead::NOWHERE), &lines);
    VECTRON_RETURN_IF_ERROR(Annotate(exported.status(), name));
    const bool is_whole = !exported->whole_because.empty();
    json.Begin('{').Key("collection").Value(name).Key("change_count").Value(exported->count);
    json.Key("is_whole").Value(is_whole).End('}');
    report += is_whole ? fmt::format("{}: all of it, {} lines, because {}\n", name, exported->count,
                                     exported->whole_because)
                       : fmt::format("{}: {} changes\n", name, exported->count);
  }
  file.close();
  if (!file) return unwritable;
  std::filesystem::rename(partial, path, error);
  if (error) return MakeError(Reason::kUnavailable, fmt::format("{}: {}", path, error.message()));
  json.End(']');
  fmt::print("{}", prints_json ? json.Finish() : fmt::format("{}Wrote {}.\n", report, path));
  return OkStatus();
}

}  // namespace vectron::cli
