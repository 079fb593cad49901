#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/api_key.h"
#include "model/data_ops.h"
#include "model/payload/filter_ref.h"

namespace vectron::auth {

// Rewrites requests so that they access only one tenant's points: those whose tenant field (a
// payload field) has the tenant's value. Immutable.
class TenantScope {
 public:
  explicit TenantScope(TenantBinding tenant);

  // Returns `filter` restricted to the tenant's points. The tenant's condition comes first, so that
  // `filter` never runs on other tenants' payloads. Otherwise, a tenant could infer their contents
  // from whether the request exceeds its limit on CPU work (base/budget.h).
  FilterRef Restrict(FilterRef filter) const { return AllOf(filter_, std::move(filter)); }

  // A read by id takes no filter, so its result is filtered afterwards: read with
  // WithTenantField(select), which adds the tenant field, and then call DropOtherTenantsRecords
  // with the original `select`.
  Select WithTenantField(Select select) const;
  Status DropOtherTenantsRecords(const Select& select, std::vector<Record>* records) const;

  // Ensures that every point written by `op` belongs to the tenant afterwards, and adds the tenant
  // filter to the condition of an upsert or vector update. For other operations, the caller must
  // restrict the ids to the tenant's points. Returns PERMISSION_DENIED if `op` would change the
  // tenant field or an id set (a named list of point ids stored in the collection). Idempotent.
  Status RestrictWrite(WriteOp* op) const;

 private:
  // Fails unless the tenant field is absent from `payload` or has exactly the tenant's value.
  Status CheckPayload(std::string_view payload) const;
  // Like CheckPayload, but also sets the tenant field to the tenant's value.
  Status SetTenantField(std::string* payload) const;
  Status CheckNotTenantField(const std::string& key) const;
  Status TenantFieldChangeDenied() const;

  // One overload for each kind of write, so that a new kind does not compile without a rule.
  Status RestrictOp(UpsertPoints* op) const;
  Status RestrictOp(UpdateVectors* op) const;
  Status RestrictOp(SetPayload* op) const;
  Status RestrictOp(OverwritePayload* op) const { return SetTenantField(&op->payload); }
  Status RestrictOp(DeletePayloadKeys* op) const;
  Status RestrictOp(ClearPayload*) const { return TenantFieldChangeDenied(); }
  Status RestrictOp(DeletePoints*) const { return OkStatus(); }
  Status RestrictOp(DeleteVectors*) const { return OkStatus(); }
  Status RestrictOp(ChangeIdSet*) const;

  const TenantBinding tenant_;
  const FilterRef filter_;
};

// The error for a tenant that tries to read or change an id set.
Status IdSetAccessDenied();

}  // namespace vectron::auth
