#include "gateway/locate_points.h"

#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <utility>
#include <variant>
#include <vector>

#include "model/write_op.h"

namespace vectron::gateway {
namespace {

using PointIdSet = absl::flat_hash_set<PointId>;

// Returns the ids without a tenant that `op` requires to exist in one of several tenants.
PointIdSet UnlocatedIdsOf(const WriteOp& op, const Tenants& tenants) {
  PointIdSet ids;
  if (tenants.size() < 2 || std::holds_alternative<UpsertPoints>(op) ||
      std::holds_alternative<DeletePoints>(op) || std::holds_alternative<ChangeIdSet>(op)) {
    return ids;
  }
  ForEachId(op, [&](const PointId& id) {
    if (!id.has_tenant()) ids.insert(id);
  });
  return ids;
}

// Calls visit(UnlocatedIdsOf the step) in the order of ForEachOp.
template <typename Visit>
void ForEachUnlocated(const WriteOp& op, const Tenants& tenants, const Visit& visit) {
  const auto* const batch = std::get_if<AtomicBatch>(&op);
  if (batch == nullptr) return visit(UnlocatedIdsOf(op, tenants));
  for (const WriteStep& step : batch->steps)
    visit(UnlocatedIdsOf(step.op, step.tenants.empty() ? tenants : step.tenants));
}

// An id that no tenant has stays, so that a shard reports it.
void DropAbsentPoints(const std::vector<PointIdSet>& unlocated, PointIdSet present, WriteOp* op) {
  auto step_ids = unlocated.begin();
  ForEachOp(*op, [&](WriteOp& step) {
    const PointIdSet& ids = *step_ids++;
    PointIdSet located;
    ForEachId(step, [&](const PointId& id) {
      if (std::holds_alternative<UpsertPoints>(step)) present.insert(id);
      if (std::holds_alternative<DeletePoints>(step)) present.erase(id);
      if (present.contains(id) && ids.contains(id.WithoutTenant()))
        located.insert(id.WithoutTenant());
    });
    const auto is_elsewhere = [&](const auto& item) {
      return !present.contains(IdOf(item)) && located.contains(IdOf(item).WithoutTenant());
    };
    std::visit(
        [&]<typename Op>(Op& body) {
          if constexpr (HasItems<Op>) std::erase_if(ItemsOf(body), is_elsewhere);
        },
        step);
  });
}

}  // namespace

bool MustLocatePoints(const WriteOp& op, const Tenants& tenants) {
  bool has_unlocated = false;
  ForEachUnlocated(op, tenants, [&](const PointIdSet& ids) { has_unlocated |= !ids.empty(); });
  return has_unlocated;
}

void LocatePointsAndWrite(DataGateway* gateway, std::string collection, WriteOp op,
                          RequestOptions options, Callback<MergedWriteResult> done) {
  std::vector<PointIdSet> unlocated;
  ForEachUnlocated(op, options.tenants,
                   [&](PointIdSet ids) { unlocated.push_back(std::move(ids)); });
  if (Status status = QualifyWrite(options.tenants, &op); !status.ok()) return done(status);
  std::vector<PointId> candidates;
  size_t step_number = 0;
  ForEachOp(op, [&](const WriteOp& step) {
    if (unlocated[step_number++].empty()) return;
    ForEachId(step, [&](const PointId& id) { candidates.push_back(id); });
  });
  RequestOptions read_options = options;
  read_options.origin = RequestOptions::Origin::kInternalRead;
  read_options.tenants = TenantsOf(op);
  auto write = [gateway, collection, op = std::move(op), options = std::move(options),
                unlocated = std::move(unlocated),
                done = std::move(done)](const StatusOr<RecordsResult>& found) mutable {
    if (!found.ok()) return done(found.status());
    PointIdSet present;
    for (const Record& record : found->records) present.insert(record.id);
    DropAbsentPoints(unlocated, std::move(present), &op);
    gateway->Write(std::move(collection), std::move(op), std::move(options), std::move(done));
  };
  gateway->Get(std::move(collection), std::move(candidates), {}, std::move(read_options),
               std::move(write));
}

}  // namespace vectron::gateway
