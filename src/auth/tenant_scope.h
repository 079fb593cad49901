#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/api_key.h"
#include "model/data_ops.h"
#include "model/payload/filter_ref.h"

namespace vectron::auth {

// Rewrites requests so that they concern only one tenant's points. Immutable.
class TenantScope {
 public:
  explicit TenantScope(TenantBinding tenant);

  // Returns `filter` restricted to the tenant's points. The tenant's condition comes first, so that
  // `filter` never runs on other payloads: whether it exceeds the work budget would reveal them.
  FilterRef Restrict(FilterRef filter) const { return AllOf(filter_, std::move(filter)); }

  // A read by id takes no filter. It selects Widen(select), which adds the tenant field, and then
  // calls DropForeign with the original `select`.
  Select Widen(Select select) const;
  Status DropForeign(const Select& select, std::vector<Record>* records) const;

  // Ensures that every point written by `op` belongs to the tenant afterwards, and adds a condition
  // if the operation takes one. The caller must restrict the ids of the other operations. Returns
  // PERMISSION_DENIED if `op` would change the tenant field or an id set. Idempotent.
  Status Confine(WriteOp* op) const;

 private:
  // Fails unless the tenant field is absent from `payload` or has exactly the tenant's value.
  Status CheckPayload(std::string_view payload) const;
  // Like CheckPayload, but also sets the field.
  Status Stamp(std::string* payload) const;
  Status CheckKey(const std::string& key) const;
  Status FieldIsFixed() const;

  // One overload for each kind of write, so that a new kind does not compile without a rule.
  Status ConfineOp(UpsertPoints* op) const;
  Status ConfineOp(UpdateVectors* op) const;
  Status ConfineOp(SetPayload* op) const;
  Status ConfineOp(OverwritePayload* op) const { return Stamp(&op->payload); }
  Status ConfineOp(DeletePayloadKeys* op) const;
  Status ConfineOp(ClearPayload*) const { return FieldIsFixed(); }
  Status ConfineOp(DeletePoints*) const { return OkStatus(); }
  Status ConfineOp(DeleteVectors*) const { return OkStatus(); }
  Status ConfineOp(ChangeIdSet*) const;

  const TenantBinding tenant_;
  const FilterRef filter_;
};

// The error for a tenant that reads or changes an id set.
Status IdSetsAreShared();

}  // namespace vectron::auth
