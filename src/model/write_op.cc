#include "model/write_op.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "model/limits.h"
#include "model/vector_values.h"

namespace vectron {
namespace {

PointId& MutableIdOf(PointId& id) { return id; }
PointId& MutableIdOf(Point& point) { return point.id; }

size_t CopyBytes(const PointId& id) { return sizeof(id) + id.key_bytes(); }
size_t CopyBytes(const Point& point) {
  size_t bytes = sizeof(point) + point.id.key_bytes() + point.payload.size();
  for (const NamedVector& vector : point.vectors) bytes += sizeof(vector) + ContentBytes(vector);
  return bytes;
}

// Deducts the size of the copies from `*bytes_left`.
template <typename Item>
Status QualifyItems(const Tenants& tenants, size_t* bytes_left, std::vector<Item>* items) {
  const size_t count = tenants.empty() ? 0 : items->size();
  for (size_t i = 0; i < count; ++i) {
    if (IdOf((*items)[i]).has_tenant()) continue;
    for (size_t other = 1; other < tenants.size(); ++other) {
      Item copy = (*items)[i];
      MutableIdOf(copy) = IdOf(copy).WithTenant(tenants[other]);
      if (CopyBytes(copy) > *bytes_left) {
        return MakeError(
            Reason::kLimitExceeded,
            fmt::format("the request is too large to repeat for {} tenants", tenants.size()));
      }
      *bytes_left -= CopyBytes(copy);
      items->push_back(std::move(copy));
    }
    MutableIdOf((*items)[i]) = IdOf((*items)[i]).WithTenant(tenants.front());
  }
  return OkStatus();
}

Status QualifyOp(const Tenants& tenants, size_t* bytes_left, WriteOp* op) {
  if (auto* const batch = std::get_if<AtomicBatch>(op)) {
    for (WriteStep& step : batch->steps) {
      if (step.tenants.empty()) step.tenants = tenants;
      VECTRON_RETURN_IF_ERROR(QualifyOp(step.tenants, bytes_left, &step.op));
      if (step.filter.empty()) step.tenants.clear();
    }
  }
  if (auto* const set = std::get_if<ChangeIdSet>(op)) {
    if (tenants.size() > 1) return InvalidArgument("an id set belongs to one tenant");
    const std::string_view tenant = tenants.empty() ? std::string_view() : tenants.front();
    for (std::string* name : {&set->name, &set->source}) {
      if (name == &set->source && set->kind != ChangeIdSet::Kind::kRename) continue;
      VECTRON_RETURN_IF_ERROR(ValidateIdSetName(*name));
      *name = QualifyName(tenant, *name);
    }
  }
  return std::visit(
      [&]<typename Op>(Op& body) {
        if constexpr (HasItems<Op>) return QualifyItems(tenants, bytes_left, &ItemsOf(body));
        return OkStatus();
      },
      *op);
}

}  // namespace

size_t CountIds(const WriteOp& op) {
  size_t count = 0;
  ForEachId(op, [&count](const PointId&) { ++count; });
  return count;
}

size_t CountPointsWithVectors(const WriteOp& op) {
  size_t count = 0;
  ForEachOp(op, [&](const WriteOp& step) { count += WrittenPoints(step).size(); });
  return count;
}

std::vector<PointId>* MutableIdsOf(WriteOp* op) {
  return std::visit(
      [](auto& body) -> std::vector<PointId>* {
        if constexpr (requires { body.ids; }) return &body.ids;
        return nullptr;
      },
      *op);
}

std::vector<FilterRef*> FiltersOf(WriteOp* op) {
  std::vector<FilterRef*> filters;
  ForEachOp(*op, [&](WriteOp& step) {
    if (auto* const upsert = std::get_if<UpsertPoints>(&step))
      filters.push_back(&upsert->condition);
    if (auto* const update = std::get_if<UpdateVectors>(&step))
      filters.push_back(&update->condition);
  });
  if (auto* const batch = std::get_if<AtomicBatch>(op)) {
    for (WriteStep& step : batch->steps) filters.push_back(&step.filter);
  }
  std::erase_if(filters, [](const FilterRef* filter) { return filter->empty(); });
  return filters;
}

bool HasStepWithFilter(const WriteOp& op) {
  const auto* const batch = std::get_if<AtomicBatch>(&op);
  return batch != nullptr &&
         std::any_of(batch->steps.begin(), batch->steps.end(),
                     [](const WriteStep& step) { return !step.filter.empty(); });
}

Status QualifyIds(const Tenants& tenants, std::vector<PointId>* ids) {
  size_t bytes_left = Limits().request_bytes_max;
  return QualifyItems(tenants, &bytes_left, ids);
}

Status QualifyWrite(const Tenants& tenants, WriteOp* op) {
  size_t bytes_left = Limits().request_bytes_max;
  return QualifyOp(tenants, &bytes_left, op);
}

Tenants TenantsOf(const WriteOp& op) {
  std::set<std::string_view> names;
  ForEachId(op, [&](const PointId& id) {
    if (id.has_tenant()) names.insert(id.tenant());
  });
  if (const auto* set = std::get_if<ChangeIdSet>(&op)) names.insert(TenantOfName(set->name));
  if (const auto* deletion = std::get_if<DeleteTenant>(&op)) names.insert(deletion->tenant);
  if (const auto* batch = std::get_if<AtomicBatch>(&op)) {
    for (const WriteStep& step : batch->steps)
      names.insert(step.tenants.begin(), step.tenants.end());
  }
  names.erase("");
  return {names.begin(), names.end()};
}

Status CheckBatchFits(const AtomicBatch& batch, const HashRange& range) {
  bool fits = true;
  for (const WriteStep& step : batch.steps) {
    ForEachId(step.op,
              [&](const PointId& id) { fits = fits && range.Contains(id.ShardingHash()); });
    if (step.filter.empty()) continue;
    if (step.tenants.size() > 1) {
      return MakeError(Reason::kNotAtomic,
                       "the batch cannot be atomic, because a filter is for several tenants");
    }
    const HashRange filtered = TenantRange(step.tenant());
    fits = fits && range.Contains(filtered.first) && range.Contains(filtered.last);
  }
  if (fits) return OkStatus();
  return MakeError(Reason::kNotAtomic,
                   "the batch cannot be atomic, because it spans several shards");
}

}  // namespace vectron
