#include "api/rest/qdrant_json/query_vector.h"

#include <utility>

#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/vector_json.h"
#include "gateway/decode_budget.h"

namespace vectron::api::rest {

Status ReadVectorInput(JsonReader* json, gateway::VectorInput* input) {
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecoded(sizeof(gateway::VectorInput)));
  switch (json->Peek()) {
    case JsonReader::Kind::kArray: {
      gateway::VectorList list;
      VECTRON_RETURN_IF_ERROR(json->ReadFloatArrays(&list.values, &list.count));
      if (list.count > 0) {
        *input = std::move(list);
      } else {
        *input = QueryVector{std::move(list.values)};
      }
      return OkStatus();
    }
    case JsonReader::Kind::kNumber:
    case JsonReader::Kind::kString:
      return ReadPointId(json, &input->emplace<PointId>());
    case JsonReader::Kind::kObject: {
      VECTRON_ASSIGN_OR_RETURN(*input, ReadVectorObject(json, Bm25Role::kQuery));
      return OkStatus();
    }
    default:
      return json->Error("expected a vector (an array of numbers) or a point id");
  }
}

}  // namespace vectron::api::rest
