#include "search_service.h"

#include <functional>

#include "net/grpc/status.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::bench {
namespace {

using Call = net::UnaryCall<v1::SearchRequest, v1::SearchResponse>;

void Search(const index::VectorIndex& index, Call* call) {
  for (const v1::Query& query : call->request().queries()) {
    // Break ties by id, as the database does.
    const index::SearchOptions options{
        .k = query.k(), .ef = query.ef(), .label_less = std::less<>()};
    const auto hits =
        index.Search({query.vector().data(), static_cast<size_t>(query.vector_size())}, options);
    if (!hits.ok()) return call->Finish(net::ToGrpcStatus(hits.status()));
    v1::SearchResponse::Result* result = call->response()->add_results();
    for (const index::Hit& hit : *hits) {
      v1::ScoredRecord* point = result->add_points();
      point->mutable_id()->set_number(hit.label);
      point->set_score(index::ScoreOf(index.options().metric, hit.distance));
    }
  }
  call->Finish(net::GrpcStatus::Ok());
}

}  // namespace

SearchService::SearchService(const index::VectorIndex& index) : Service("vectron.v1.Vectron") {
  AddUnary<v1::SearchRequest, v1::SearchResponse>("Search",
                                                  [&index](Call* call) { Search(index, call); });
}

}  // namespace vectron::bench
