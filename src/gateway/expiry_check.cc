#include "gateway/expiry_check.h"

#include <fmt/format.h>

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "gateway/fan_out.h"
#include "gateway/read_requests.h"
#include "model/settings.h"

namespace vectron::gateway {
namespace {

constexpr std::string_view kHowToForce = "repeat the request with force=true";

// Ignores `paused`. Otherwise a rule could be set while paused and then resumed, with no check.
bool MayExpireSooner(const model::Expiry& from, const model::Expiry& to) {
  if (!HasRule(to)) return false;
  return !HasRule(from) || to.field() != from.field() || to.ttl_seconds() < from.ttl_seconds() ||
         (to.reads_numbers() && !from.reads_numbers());
}

void CountForExpiryCheck(Core* core, const std::string& collection,
                         std::optional<model::Expiry> expired_by, Deadline deadline,
                         Callback<uint64_t> done) {
  StatsOperation count(
      collection, FilterRef(),
      {.deadline = deadline, .origin = RequestOptions::Origin::kInternalRead},
      [done = std::move(done)](const StatusOr<CollectionInfoWithStats>& report) mutable {
        if (report.ok()) return done(report->stats.point_count);
        done(Annotate(report.status(),
                      fmt::format("cannot count the points that the expiry rule would delete (to "
                                  "set it anyway, {})",
                                  kHowToForce)));
      });
  count.set_expired_by(std::move(expired_by));
  RunOperation(core, std::move(count));
}

}  // namespace

void CheckExpiryChange(Core* core, const cluster::ChangeSettings& change, Deadline deadline,
                       Callback<bool> done) {
  const model::Expiry& rule = change.to.attributes.policies.expiry();
  if (change.is_forced || !MayExpireSooner(change.from.attributes.policies.expiry(), rule))
    return done(true);
  const std::string& name = change.from.config.name;
  auto on_expired = [core, name, deadline,
                     done = std::move(done)](const StatusOr<uint64_t>& expired) mutable {
    if (!expired.ok()) return done(expired.status());
    auto on_total = [expired_count = *expired,
                     done = std::move(done)](const StatusOr<uint64_t>& total) mutable {
      if (!total.ok()) return done(total.status());
      if (!NeedsConfirmation(expired_count, *total)) return done(true);
      done(InvalidArgument(
          fmt::format("this expiry rule would delete {} of the collection's {} points at once, so "
                      "nothing was changed; to delete them, {}",
                      expired_count, *total, kHowToForce)));
    };
    CountForExpiryCheck(core, name, std::nullopt, deadline, std::move(on_total));
  };
  CountForExpiryCheck(core, name, rule, deadline, std::move(on_expired));
}

}  // namespace vectron::gateway
