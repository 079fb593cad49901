#include "api/grpc/payload_projection.h"

#include <fmt/format.h>

#include <algorithm>

#include "api/grpc/grpc_convert.h"
#include "model/collection.h"
#include "model/payload/edit.h"
#include "model/select.h"

namespace vectron::api {

StatusOr<PayloadProjection> PayloadProjection::Of(const v1::Select& select) {
  constexpr int kPathsMax = 256;
  const int count = select.payload_include_size() + select.payload_exclude_size();
  if (count > kPathsMax) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("select has {} paths, the limit is {}", count, kPathsMax));
  }
  if (count > 0 && !select.payload())
    return InvalidArgument("select has payload paths, but `payload` is not set");
  PayloadProjection projection;
  VECTRON_ASSIGN_OR_RETURN(projection.include_,
                           ToPaths(select.payload_include(), "payload_include"));
  VECTRON_ASSIGN_OR_RETURN(projection.exclude_,
                           ToPaths(select.payload_exclude(), "payload_exclude"));
  Select& selected = projection.select_;
  selected = SelectPaths(projection.include_);
  // `selected` is sent to the shards. It gets the exclude paths only if there are no include paths.
  // Exclusion must follow inclusion, and inclusion is completed only later, in Apply().
  if (projection.include_.empty()) selected.payload_exclude = projection.exclude_;
  selected.payload = select.payload();
  selected.vectors = select.vectors();
  // The list of vector names is searched for every vector of every record, so it must be short.
  // Keep at most kVectorFieldsMax + 1 distinct names. No collection has that many vector fields, so
  // a truncated list contains an unknown name and fails validation, as the full list would.
  std::vector<std::string>& names = selected.vector_names;
  for (const std::string& name : select.vector_names()) {
    if (!std::ranges::contains(names, name)) names.push_back(name);
    if (names.size() > kVectorFieldsMax) break;
  }
  return projection;
}

Status PayloadProjection::Apply(Record* record) const {
  if (record->payload.empty()) return OkStatus();
  if (!include_.empty()) {
    VECTRON_ASSIGN_OR_RETURN(record->payload, SelectFromPayload(record->payload, include_));
  }
  if (!exclude_.empty()) {
    VECTRON_ASSIGN_OR_RETURN(record->payload, RemoveFromPayload(record->payload, exclude_));
  }
  return OkStatus();
}

Status PayloadProjection::Apply(gateway::SearchResult* result) const {
  for (std::vector<ScoredRecord>& hits : result->results) {
    for (ScoredRecord& hit : hits) VECTRON_RETURN_IF_ERROR(Apply(&hit.record));
  }
  return OkStatus();
}

Status PayloadProjection::Apply(gateway::RecordsResult* result) const {
  for (Record& record : result->records) VECTRON_RETURN_IF_ERROR(Apply(&record));
  return OkStatus();
}

}  // namespace vectron::api
