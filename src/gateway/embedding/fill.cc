#include "gateway/embedding/fill.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "gateway/catalog_check.h"
#include "gateway/core.h"
#include "gateway/embedding/text_embedding.h"
#include "gateway/guards.h"
#include "gateway/merge.h"
#include "model/derived_vectors.h"
#include "model/select.h"
#include "model/validation.h"
#include "vectron/model/filter.pb.h"

namespace vectron::gateway {
namespace {

constexpr size_t kRejectedTextsMax = 100'000;

// Points that lack the vector of `field`, with the parts of their payloads that its source names.
struct MissingPage {
  CollectionId collection;
  VectorConfig field;
  bool has_twin = false;  // See FindTwin.
  RecordsResult points;
};

FilterRef LacksVectorFilter(const std::string& name) {
  model::Filter filter = HasVectorFilter(name).message();
  filter.mutable_must_not()->Swap(filter.mutable_must());
  return FilterRef::Of(std::move(filter));
}

// `options.catalog` is pinned, so the field and the points are from the same metadata.
Task<MissingPage> ReadMissing(DataGateway* gateway, std::string collection, FillRequest request,
                              size_t vector_bytes_max, RequestOptions options) {
  const auto info = co_await AwaitCall<cluster::CollectionInfo>(
      [&](auto done) { gateway->FindCollection(collection, options, std::move(done)); });
  VECTRON_CO_RETURN_IF_ERROR(info.status());
  VECTRON_CO_ASSIGN_OR_RETURN(const VectorConfig* const field,
                              FindVectorConfig(info->config, request.field));
  if (!field->is_derived())
    co_return InvalidArgument(fmt::format("vector field '{}' has no 'source'", field->name));
  const size_t count_max =
      std::max<size_t>(vector_bytes_max / (field->dimension * sizeof(float)), 1);
  const ScrollQuery query{request.from,
                          static_cast<uint32_t>(std::min<size_t>(request.limit, count_max)),
                          AllOf(request.filter, LacksVectorFilter(field->name))};
  auto points = co_await AwaitCall<RecordsResult>([&](auto done) {
    gateway->Scroll(collection, query, SelectPaths(field->source.fields()), options,
                    std::move(done));
  });
  VECTRON_CO_RETURN_IF_ERROR(points.status());
  co_return MissingPage{info->id, *field, FindTwin(info->config.vectors, *field) != nullptr,
                        *std::move(points)};
}

// Halves a write that is too large, which it can be because of the points' payloads.
Task<> StoreVectors(DataGateway* gateway, std::string collection, std::vector<Point> points,
                    RequestOptions options, FillResult* result) {
  for (size_t count = points.size(); !points.empty(); count = std::min(count, points.size())) {
    const auto first = points.end() - static_cast<ptrdiff_t>(count);
    const auto written = co_await AwaitCall<MergedWriteResult>([&](auto done) {
      gateway->Write(collection, UpdateVectors{{first, points.end()}}, options, std::move(done));
    });
    const Status& status = written.ok() ? written->status : written.status();
    if (ReasonOf(status) == Reason::kLimitExceeded && count > 1) {
      count /= 2;
      continue;
    }
    VECTRON_CO_RETURN_IF_ERROR(status);
    result->embedded_count += written->changed_count;
    MergeSessionToken(written->token, &result->token);
    points.erase(first, points.end());
  }
  co_return OkStatus();
}

}  // namespace

Task<FillResult> FillPage(Core* core, DataGateway* gateway, std::string collection,
                          FillRequest request, RequestOptions options, RejectedTexts* rejected) {
  options.origin = RequestOptions::Origin::kFill;
  RequestOptions read = options;
  read.catalog = std::make_shared<CatalogSnapshot>(CatalogSnapshot::Pin::kAlways);
  // A write stores the vectors together with the whole payloads of their points.
  const size_t vector_bytes_max = std::min<size_t>(8 << 20, core->limits().request_bytes_max / 2);
  auto attempt = [&](RequestOptions stage, Callback<MissingPage> done) {
    ReadMissing(gateway, collection, request, vector_bytes_max, std::move(stage))
        .Start(std::move(done));
  };
  auto reading = ReadWithCheckedCatalog<MissingPage>(core, read, attempt);
  VECTRON_CO_ASSIGN_OR_RETURN(const MissingPage page, co_await std::move(reading));
  const VectorConfig& field = page.field;
  options.guard = OnlyCollection(page.collection, std::move(options.guard));

  FillResult result{.next = page.points.next};
  std::vector<Point> points;
  std::vector<TextSlot> slots;
  for (const Record& record : page.points.records) {
    VECTRON_CO_ASSIGN_OR_RETURN(std::string text, field.source.TextOf(record.payload));
    if (text.empty()) {
      result.textless.push_back(record.id);
    } else if (rejected != nullptr && rejected->contains(TextHash(field.model, text))) {
      result.rejections.push_back({record.id, ""});
    } else {
      Point& point = points.emplace_back(Point{record.id, {{std::string(kDerivedVectorName)}}});
      slots.push_back({.field = field.name,
                       .input = std::make_shared<TextInput>(TextInput{std::move(text)}),
                       .vector = &point.vectors.front().values,
                       .text_hash = &point.vectors.front().text_hash,
                       .need = TextSlot::Need::kUnlessRejected});
      if (page.has_twin) slots.back().stored_in = record.id;
    }
  }
  if (slots.empty()) co_return std::move(result);

  VECTRON_CO_ASSIGN_OR_RETURN(
      const EmbedResult embedded,
      co_await EmbedTexts(core, collection, slots, TextRole::kDocument, std::move(read)));
  for (const auto& [index, reason] : embedded.rejections) {
    result.rejections.push_back({points[index].id, reason});
    if (rejected != nullptr && rejected->size() < kRejectedTextsMax)
      rejected->insert(TextHash(field.model, slots[index].input->text));
  }
  std::erase_if(points, [](const Point& point) { return point.vectors.front().values.empty(); });
  VECTRON_CO_RETURN_IF_ERROR(
      co_await StoreVectors(gateway, collection, std::move(points), std::move(options), &result));
  co_return std::move(result);
}

}  // namespace vectron::gateway
