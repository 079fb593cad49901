#pragma once

#include <cstddef>

#include "base/error.h"
#include "vectron/model/settings.pb.h"

namespace vectron {

// Size limit for a collection's metadata, for its strict mode and for its declared settings. Every
// gateway keeps them in memory.
inline constexpr size_t kCollectionAttributesBytesMax = 64 << 10;

// These fail with INVALID_ARGUMENT or LIMIT_EXCEEDED, and name the invalid setting.
Status ValidateStrictMode(const model::StrictMode& mode);
Status ValidateDeclaredSettings(const model::DeclaredSettings& settings);
Status ValidatePolicies(const model::Policies& policies);

// Returns the limits of one tenant: the collection's, with the tenant's overrides.
model::TenantLimits LimitsOfTenant(const model::Policies& policies, const std::string& tenant);

inline bool HasRule(const model::Expiry& expiry) {
  return expiry.ttl_seconds() > 0 || !expiry.field().empty();
}
// Returns whether points expire by this rule.
inline bool IsActive(const model::Expiry& expiry) { return HasRule(expiry) && !expiry.paused(); }
// Returns whether a user must confirm a rule by which this many points have already expired.
inline bool NeedsConfirmation(uint64_t expired_count, uint64_t point_count) {
  return expired_count > point_count / 2;
}

namespace model {

bool operator==(const StrictMode& a, const StrictMode& b);
bool operator==(const DeclaredSettings& a, const DeclaredSettings& b);
bool operator==(const Policies& a, const Policies& b);
bool operator==(const Expiry& a, const Expiry& b);

}  // namespace model
}  // namespace vectron
