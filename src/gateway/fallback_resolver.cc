#include "gateway/fallback_resolver.h"

#include <utility>
#include <variant>

namespace vectron::gateway {
namespace {

constexpr char kFallbackSeparator = '\n';

}  // namespace

Tenants TenantWithFallback(std::string_view target, std::string_view fallback) {
  return {std::string(target).append(1, kFallbackSeparator).append(fallback)};
}

void FallbackResolver::Decide(DataGateway* gateway, std::string collection, const Choice& choice,
                              RequestOptions options,
                              absl::AnyInvocable<void(const Status&)> done) {
  const size_t separator = choice.placeholder.find(kFallbackSeparator);
  options.tenants = {choice.placeholder.substr(0, separator)};
  options.origin = RequestOptions::Origin::kInternalRead;
  options.allow_partial = false;
  options.catalog = nullptr;
  if (!choice.collection.empty()) collection = choice.collection;
  auto record = [this, choice, separator,
                 done = std::move(done)](const StatusOr<MergedAggregationResult>& found) mutable {
    if (found.ok()) {
      MutexLock lock(mutex_);
      decided_.emplace(choice, found->aggregation.tenants.empty()
                                   ? choice.placeholder.substr(separator + 1)
                                   : choice.placeholder.substr(0, separator));
    }
    done(found.status());
  };
  gateway->Aggregate(std::move(collection), {TenantAggregation()}, std::move(options),
                     std::move(record));
}

void FallbackResolver::Replace(std::string_view collection, Tenants* tenants, Open* open) const {
  if (tenants->size() != 1 || !tenants->front().contains(kFallbackSeparator)) return;
  Choice choice{tenants->front(), std::string(collection)};
  MutexLock lock(mutex_);
  if (const auto found = decided_.find(choice); found != decided_.end()) {
    tenants->front() = found->second;
  } else if (!open->has_value()) {
    *open = std::move(choice);
  }
}

void FallbackResolver::Visit(WriteOp* op, Open* open) const {
  auto* const batch = std::get_if<AtomicBatch>(op);
  if (batch == nullptr) return;
  for (WriteStep& step : batch->steps) Replace({}, &step.tenants, open);
}

void FallbackResolver::Visit(QueryTree* tree, Open* open) const {
  Replace({}, &tree->tenants, open);
  if (tree->lookup_from.has_value())
    Replace(tree->lookup_from->collection, &tree->lookup_from->tenants, open);
  Visit(&tree->prefetches, open);
}

void FallbackResolver::Visit(std::vector<QueryTree>* trees, Open* open) const {
  for (QueryTree& tree : *trees) Visit(&tree, open);
}

}  // namespace vectron::gateway
