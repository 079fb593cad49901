#include "api/rest/qdrant_json/write_json.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/vector_json.h"
#include "model/collection.h"

namespace vectron::api::rest {
namespace {

Status ReadUpdateMode(JsonReader* json, UpdateMode* mode) {
  if (json->TryReadNull()) return OkStatus();
  std::string name;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&name));
  if (name == "upsert") {
    *mode = UpdateMode::kUpsert;
  } else if (name == "insert_only") {
    *mode = UpdateMode::kInsertOnly;
  } else if (name == "update_only") {
    *mode = UpdateMode::kUpdateOnly;
  } else {
    return json->Error("expected 'upsert', 'insert_only' or 'update_only'");
  }
  return OkStatus();
}

// Reads a payload: an object, or null for none.
Status ReadPayload(JsonReader* json, std::string* payload) {
  if (json->TryReadNull()) return OkStatus();
  if (json->Peek() != JsonReader::Kind::kObject) return json->Error("expected an object");
  std::string_view raw;
  VECTRON_RETURN_IF_ERROR(json->ReadRaw(&raw));
  *payload = raw;
  return OkStatus();
}

// Returns the expected dimension of the first vector of points.back(), which has not been read yet.
// Assumes that it equals the dimension of the previous point's first vector.
size_t SizeHint(const std::vector<Point>& points) {
  if (points.size() < 2) return 0;
  const auto& vectors = points[points.size() - 2].vectors;
  return vectors.empty() ? 0 : std::min<size_t>(vectors[0].values.size(), kDimensionMax);
}

// Whether to read the whole point or only its id and vectors.
enum class PointParts { kAll, kVectors };

// Sets `omits_vectors`, which is null for kVectors, if the point has no "vector".
Status ReadPoint(JsonReader* json, PointParts parts, size_t size_hint, Point* point,
                 bool* omits_vectors) {
  bool has_id = false;
  bool has_vector = false;
  std::string tenant;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key == "shard_key") return json->TryReadNull() ? OkStatus() : ReadTenant(json, &tenant);
    if (key == "id") {
      has_id = true;
      return ReadPointId(json, &point->id);
    }
    if (key == "vector" || key == "vectors") {
      if (has_vector) return json->Error("'vector' and 'vectors' cannot be used together");
      has_vector = true;
      VECTRON_RETURN_IF_ERROR(ReadVectorsByName(json, size_hint, &point->vectors));
      if (parts == PointParts::kAll || !point->vectors.empty()) return OkStatus();
      return json->ValidationError("must specify vectors to update for point");
    }
    // Clients send whole points even when only the vectors are updated.
    if (parts == PointParts::kVectors) return SkipIgnoredValue(json);
    return key == "payload" ? ReadPayload(json, &point->payload) : json->UnknownField(key);
  }));
  if (!has_id) return json->Error("'id' is missing");
  if (!tenant.empty()) point->id = point->id.WithTenant(tenant);
  if (!has_vector && parts == PointParts::kVectors) return json->Error("'vector' is missing");
  if (!has_vector) *omits_vectors = true;
  return OkStatus();
}

Status ReadPointList(JsonReader* json, PointParts parts, std::vector<Point>* points,
                     bool* omits_vectors) {
  return json->ReadArray([&]() -> Status {
    VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(Point)));
    Point& point = points->emplace_back();
    return ReadPoint(json, parts, SizeHint(*points), &point, omits_vectors);
  });
}

// The parallel arrays of the "batch" format.
struct Batch {
  std::vector<PointId> ids;
  std::vector<std::string> payloads;
  bool has_payloads = false;
  bool has_vectors = false;
  // One column per vector field, each as long as `ids`.
  std::vector<std::vector<NamedVector>> vectors;
};

Status ReadColumn(JsonReader* json, std::string_view name, std::vector<NamedVector>* column) {
  return json->ReadArray([&]() -> Status {
    const size_t hint = column->empty() ? 0 : column->back().values.size();
    NamedVector& vector = column->emplace_back();
    vector.name = name;
    // Count the copy of the name against the request's memory limit. Also count one NamedVector,
    // which ReadBatch allocates later when it moves `vector` into a Point.
    VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(name.size() + sizeof(vector)));
    return ReadVector(json, hint, &vector);
  });
}

Status ReadBatchMember(JsonReader* json, std::string_view key, Batch* batch) {
  if (key == "ids") return ReadPointIds(json, &batch->ids);
  if (key == "vectors") {
    batch->has_vectors = true;
    if (json->Peek() != JsonReader::Kind::kObject) {
      return ReadColumn(json, "", &batch->vectors.emplace_back());
    }
    return json->ReadObject([&](std::string_view name) -> Status {
      return ReadColumn(json, name, &batch->vectors.emplace_back());
    });
  }
  if (key == "payloads") {
    if (json->TryReadNull()) return OkStatus();
    batch->has_payloads = true;
    return json->ReadArray([&]() -> Status {
      VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(std::string)));
      return ReadPayload(json, &batch->payloads.emplace_back());
    });
  }
  return json->UnknownField(key);
}

Status ReadBatch(JsonReader* json, std::vector<Point>* points) {
  Batch batch;
  VECTRON_RETURN_IF_ERROR(
      json->ReadObject([&](std::string_view key) { return ReadBatchMember(json, key, &batch); }));
  const size_t count = batch.ids.size();
  if (!batch.has_vectors) return json->Error("'vectors' is missing");
  for (const std::vector<NamedVector>& column : batch.vectors) {
    if (column.size() == count) continue;
    const std::string name = column.empty() ? "" : column.front().name;
    return json->Error(fmt::format("{} vectors{} for {} ids", column.size(),
                                   name.empty() ? "" : fmt::format(" '{}'", name), count));
  }
  if (batch.has_payloads && batch.payloads.size() != count) {
    return json->Error(fmt::format("{} payloads for {} ids", batch.payloads.size(), count));
  }
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(count * sizeof(Point)));
  points->resize(count);
  for (size_t i = 0; i < count; ++i) {
    Point& point = (*points)[i];
    point.id = std::move(batch.ids[i]);
    for (std::vector<NamedVector>& column : batch.vectors) {
      point.vectors.push_back(std::move(column[i]));
    }
    if (batch.has_payloads) point.payload = std::move(batch.payloads[i]);
  }
  return OkStatus();
}

// Parses the points that a request selects, either by id ("points") or by "filter".
class PointSelectionParser {
 public:
  explicit PointSelectionParser(JsonReader* json) : json_(json) {}

  // Reads the whole object, calling `visit`(key) for members that are not part of the selection.
  template <typename Visit>
  Status Read(Visit visit) {
    VECTRON_RETURN_IF_ERROR(json_->ReadObject([&](std::string_view key) -> Status {
      if (key == "points") {
        has_ids_ = !json_->TryReadNull();
        return has_ids_ ? ReadPointIds(json_, &ids_) : OkStatus();
      }
      if (key == "filter") {
        has_filter_ = !json_->TryReadNull();
        if (has_filter_) VECTRON_RETURN_IF_ERROR(ReadFilter(json_, &filter_));
        // In a WriteRequest, an empty filter means "select by id", so use MatchAll instead.
        if (has_filter_ && filter_.empty()) filter_ = MatchAll();
        return OkStatus();
      }
      return key == "shard_key" ? ReadTenants(json_, &tenants_) : visit(key);
    }));
    if (has_ids_ && has_filter_) return json_->Error("either 'points' or 'filter', not both");
    return has_ids_ || has_filter_ ? OkStatus()
                                   : json_->Error("either 'points' or 'filter' is required");
  }

  // Returns a request that applies `op` to the selected points.
  template <typename Op>
  gateway::WriteRequest Finish(Op op) {
    op.ids = std::move(ids_);
    return {std::move(op), std::move(filter_), std::move(tenants_)};
  }

 private:
  JsonReader* const json_;
  std::vector<PointId> ids_;
  FilterRef filter_;
  Tenants tenants_;
  bool has_ids_ = false;
  bool has_filter_ = false;
};

struct Operation {
  std::string_view name;
  WriteParser read;
};
constexpr Operation kOperations[] = {
    {"upsert", ReadUpsert},
    {"delete", ReadDelete},
    {"set_payload", ReadSetPayload},
    {"overwrite_payload", ReadOverwritePayload},
    {"delete_payload", ReadDeletePayload},
    {"clear_payload", ReadClearPayload},
    {"update_vectors", ReadUpdateVectors},
    {"delete_vectors", ReadDeleteVectors},
};

Status ReadOperation(JsonReader* json, std::vector<gateway::WriteRequest>* requests) {
  const size_t before = requests->size();
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (requests->size() > before) return json->Error("expected one operation per object");
    for (const Operation& operation : kOperations) {
      if (operation.name != key) continue;
      VECTRON_ASSIGN_OR_RETURN(gateway::WriteRequest request, operation.read(json));
      requests->push_back(std::move(request));
      return OkStatus();
    }
    return json->UnknownField(key);
  }));
  return requests->size() > before ? OkStatus() : json->Error("an operation is missing");
}

}  // namespace

StatusOr<gateway::WriteRequest> ReadUpsert(JsonReader* json) {
  UpsertPoints op;
  Tenants tenants;
  bool has_points = false;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key == "points" || key == "batch") {
      if (has_points) return json->Error("'points' and 'batch' cannot be used together");
      has_points = true;
      return key == "points" ? ReadPointList(json, PointParts::kAll, &op.points, &op.omits_vectors)
                             : ReadBatch(json, &op.points);
    }
    if (key == "shard_key") return ReadTenants(json, &tenants);
    if (key == "update_filter") return ReadFilter(json, &op.condition);
    if (key == "update_mode") return ReadUpdateMode(json, &op.mode);
    return json->UnknownField(key);
  }));
  if (!has_points) return json->Error("'points' or 'batch' is missing");
  return gateway::WriteRequest{std::move(op), {}, std::move(tenants)};
}

StatusOr<gateway::WriteRequest> ReadUpdateVectors(JsonReader* json) {
  UpdateVectors op;
  Tenants tenants;
  bool has_points = false;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key == "points") {
      has_points = true;
      return ReadPointList(json, PointParts::kVectors, &op.points, nullptr);
    }
    if (key == "shard_key") return ReadTenants(json, &tenants);
    return key == "update_filter" ? ReadFilter(json, &op.condition) : json->UnknownField(key);
  }));
  if (!has_points) return json->Error("'points' is missing");
  return gateway::WriteRequest{std::move(op), {}, std::move(tenants)};
}

StatusOr<gateway::WriteRequest> ReadDelete(JsonReader* json) {
  PointSelectionParser points(json);
  VECTRON_RETURN_IF_ERROR(
      points.Read([&](std::string_view key) { return json->UnknownField(key); }));
  return points.Finish(DeletePoints());
}

StatusOr<gateway::WriteRequest> ReadClearPayload(JsonReader* json) {
  PointSelectionParser points(json);
  VECTRON_RETURN_IF_ERROR(
      points.Read([&](std::string_view key) { return json->UnknownField(key); }));
  return points.Finish(ClearPayload());
}

StatusOr<gateway::WriteRequest> ReadDeleteVectors(JsonReader* json) {
  DeleteVectors op;
  PointSelectionParser points(json);
  VECTRON_RETURN_IF_ERROR(points.Read([&](std::string_view key) -> Status {
    if (key != "vector" && key != "vectors") return json->UnknownField(key);
    return json->ReadArray([&]() -> Status {
      if (op.names.size() >= kVectorFieldsMax) return json->Error("too many vector names");
      return json->ReadString(&op.names.emplace_back());
    });
  }));
  if (op.names.empty())
    return json->ValidationError("must specify vector names to delete", "vector");
  return points.Finish(std::move(op));
}

StatusOr<gateway::WriteRequest> ReadSetPayload(JsonReader* json) {
  SetPayload op;
  PointSelectionParser points(json);
  VECTRON_RETURN_IF_ERROR(points.Read([&](std::string_view key) -> Status {
    if (key == "payload") {
      if (json->Peek() != JsonReader::Kind::kObject) return json->Error("expected an object");
      return ReadPayload(json, &op.payload);
    }
    if (key != "key") return json->UnknownField(key);
    return json->TryReadNull() ? OkStatus() : ReadPayloadPath(json, &op.at);
  }));
  if (op.payload.empty()) return json->Error("'payload' is missing");
  return points.Finish(std::move(op));
}

StatusOr<gateway::WriteRequest> ReadOverwritePayload(JsonReader* json) {
  VECTRON_ASSIGN_OR_RETURN(gateway::WriteRequest request, ReadSetPayload(json));
  auto& set = std::get<SetPayload>(request.op);
  if (!set.at.steps.empty()) return json->Unsupported(kKeyInOverwriteMessage);
  request.op = OverwritePayload{std::move(set.ids), std::move(set.payload)};
  return request;
}

void MoveTopLevelPathsToKeys(DeletePayloadKeys* op) {
  for (PayloadPath& path : op->paths) {
    if (path.steps.size() == 1) op->keys.push_back(std::move(path.steps.front().key));
  }
  std::erase_if(op->paths, [](const PayloadPath& path) { return path.steps.size() == 1; });
}

StatusOr<gateway::WriteRequest> ReadDeletePayload(JsonReader* json) {
  DeletePayloadKeys op;
  bool has_keys = false;
  PointSelectionParser points(json);
  VECTRON_RETURN_IF_ERROR(points.Read([&](std::string_view key) -> Status {
    if (key != "keys") return json->UnknownField(key);
    has_keys = true;
    return ReadPayloadPaths(json, &op.paths);
  }));
  if (!has_keys) return json->Error("'keys' is missing");
  MoveTopLevelPathsToKeys(&op);
  return points.Finish(std::move(op));
}

StatusOr<gateway::WriteRequest> ParseWrite(std::string_view body, WriteParser read) {
  StatusOr<gateway::WriteRequest> request;
  VECTRON_RETURN_IF_ERROR(ReadJson(body, [&](JsonReader* json) {
    request = read(json);
    return request.status();
  }));
  return request;
}

StatusOr<gateway::BatchRequest> ParseWriteBatch(std::string_view body, const Limits& limits) {
  gateway::BatchRequest batch;
  bool has_operations = false;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (IsOneOf(key, {"atomic", "abort_on_failed_condition"})) {
          if (json->TryReadNull()) return OkStatus();
          return json->ReadBool(key == "atomic" ? &batch.must_be_atomic
                                                : &batch.aborts_on_failed_condition);
        }
        if (key != "operations") return json->UnknownField(key);
        has_operations = true;
        return json->ReadArray([&]() -> Status {
          if (batch.writes.size() >= limits.batch_queries_max) {
            return MakeError(
                Reason::kLimitExceeded,
                fmt::format("more than {} operations in one request", limits.batch_queries_max));
          }
          return ReadOperation(json, &batch.writes);
        });
      }));
  if (!has_operations) return InvalidArgument("'operations' is missing");
  return batch;
}

}  // namespace vectron::api::rest
