#pragma once

#include <variant>

#include "base/error.h"
#include "model/data_ops.h"

// Functions that treat all kinds of WriteOp alike.

namespace vectron {

// Calls visit(op) for each step of an AtomicBatch, or once for any other write.
template <typename MaybeConstWriteOp, typename Visit>
void ForEachOp(MaybeConstWriteOp& op, const Visit& visit) {
  auto* const batch = std::get_if<AtomicBatch>(&op);
  if (batch == nullptr) return visit(op);
  for (auto& step : batch->steps) visit(step.op);
}

// Calls visit(id) for each point or id that the write lists.
template <typename Visit>
void ForEachId(const WriteOp& op, const Visit& visit) {
  ForEachOp(op, [&](const WriteOp& step) {
    std::visit(
        [&]<typename Op>(const Op& body) {
          if constexpr (HasItems<Op>) {
            for (const auto& item : ItemsOf(body)) visit(IdOf(item));
          }
        },
        step);
  });
}

// Returns the number of ids that ForEachId visits.
size_t CountIds(const WriteOp& op);
// Returns the number of points whose vectors the write stores.
size_t CountPointsWithVectors(const WriteOp& op);

// Returns the `ids` of an operation, or null if it has none.
std::vector<PointId>* MutableIdsOf(WriteOp* op);

// Returns the conditions of the write and the filters of its steps.
std::vector<FilterRef*> FiltersOf(WriteOp* op);

// Returns whether `op` is an AtomicBatch in which a step has a filter.
bool HasStepWithFilter(const WriteOp& op);

// Gives each id without a tenant to each of `tenants`, and does nothing if there are none. Errors:
// - LIMIT_EXCEEDED if the copies for several tenants would take too much memory.
// - INVALID_ARGUMENT for an id set in several tenants.
Status QualifyIds(const Tenants& tenants, std::vector<PointId>* ids);
// The steps of a batch may have tenants of their own.
Status QualifyWrite(const Tenants& tenants, WriteOp* op);

// Returns the tenants whose data a qualified write can change, sorted.
Tenants TenantsOf(const WriteOp& op);

// Returns NOT_ATOMIC unless everything that the qualified batch can change lies in `range`.
Status CheckBatchFits(const AtomicBatch& batch, const HashRange& range);

}  // namespace vectron
