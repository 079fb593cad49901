#include "model/settings.h"

#include <fmt/format.h>
#include <google/protobuf/util/message_differencer.h>

#include <string_view>

#include "model/payload/path.h"
#include "model/tenant.h"

namespace vectron {
namespace {

Status CheckAttributeSize(std::string_view name, const google::protobuf::Message& message) {
  const size_t bytes = message.ByteSizeLong();
  if (bytes <= kCollectionAttributesBytesMax) return OkStatus();
  return MakeError(Reason::kLimitExceeded, fmt::format("{} has {} bytes, the limit is {}", name,
                                                       bytes, kCollectionAttributesBytesMax));
}

Status CheckFraction(std::string_view name, double value) {
  if (value >= 0 && value <= 1) return OkStatus();
  return InvalidArgument(fmt::format("{} is {}, but must be from 0 to 1", name, value));
}

Status ZeroLimitError(std::string_view name) {
  return InvalidArgument(fmt::format("strict_mode_config.{} is 0, but must be at least 1", name));
}

}  // namespace

Status ValidateStrictMode(const model::StrictMode& mode) {
  if (mode.has_read_rate_limit() && mode.read_rate_limit() == 0) {
    return ZeroLimitError("read_rate_limit");
  }
  if (mode.has_write_rate_limit() && mode.write_rate_limit() == 0) {
    return ZeroLimitError("write_rate_limit");
  }
  for (const auto& field : mode.multivector_config()) {
    if (field.second.max_vectors() == 0) return ZeroLimitError("multivector_config: max_vectors");
  }
  for (const auto& field : mode.sparse_config()) {
    if (field.second.max_length() == 0) return ZeroLimitError("sparse_config: max_length");
  }
  if (!(mode.search_max_oversampling() >= 0)) {
    return InvalidArgument("strict_mode_config.search_max_oversampling must not be negative");
  }
  return CheckAttributeSize("strict_mode_config", mode);
}

Status ValidateDeclaredSettings(const model::DeclaredSettings& settings) {
  VECTRON_RETURN_IF_ERROR(
      CheckFraction("deleted_threshold", settings.optimizer_config().deleted_threshold()));
  VECTRON_RETURN_IF_ERROR(
      CheckFraction("quantile", settings.quantization_config().scalar().quantile()));
  for (const auto& field : settings.fields()) {
    VECTRON_RETURN_IF_ERROR(
        CheckFraction("quantile", field.second.quantization_config().scalar().quantile()));
  }
  return CheckAttributeSize("the collection's config", settings);
}

Status ValidatePolicies(const model::Policies& policies) {
  const model::Expiry& expiry = policies.expiry();
  if (expiry.ttl_seconds() > UINT32_MAX) {
    return InvalidArgument(fmt::format("expiry.ttl_seconds must be at most {}", UINT32_MAX));
  }
  if (!expiry.field().empty()) {
    VECTRON_RETURN_IF_ERROR(Annotate(PayloadPath::Parse(expiry.field()).status(), "expiry.field"));
  }
  for (const auto& entry : policies.tenant_overrides())
    VECTRON_RETURN_IF_ERROR(ValidateTenant(entry.first));
  return CheckAttributeSize("the list of tenants with limits of their own", policies);
}

model::TenantLimits LimitsOfTenant(const model::Policies& policies, const std::string& tenant) {
  model::TenantLimits limits = policies.tenant_limits();
  const auto own = policies.tenant_overrides().find(tenant);
  if (own != policies.tenant_overrides().end()) limits.MergeFrom(own->second);
  return limits;
}

namespace model {

bool operator==(const StrictMode& a, const StrictMode& b) {
  return google::protobuf::util::MessageDifferencer::Equals(a, b);
}

bool operator==(const DeclaredSettings& a, const DeclaredSettings& b) {
  return google::protobuf::util::MessageDifferencer::Equals(a, b);
}

bool operator==(const Policies& a, const Policies& b) {
  return google::protobuf::util::MessageDifferencer::Equals(a, b);
}

bool operator==(const Expiry& a, const Expiry& b) {
  return google::protobuf::util::MessageDifferencer::Equals(a, b);
}

}  // namespace model
}  // namespace vectron
