#include "base/collection_metrics.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace vectron {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

TEST(CollectionMetricsTest, SharesOneLabelBeyondTheLimitUntilCollectionsAreIdle) {
  using Metrics = CollectionMetrics<OwnedMetric<prometheus::Counter>>;
  MetricsRegistry registry;
  auto& family = prometheus::BuildCounter().Name("uses").Register(registry);
  Metrics metrics;
  TimePoint now;
  const auto use = [&](const std::string& collection) {
    metrics.Update(collection, now, [&](const std::string& label, auto* counter) {
      if (*counter == nullptr) *counter = AddOwned(&family, {{"collection", label}});
      (*counter)->Increment();
    });
  };
  for (size_t i = 0; i < Metrics::kCountMax + 7; ++i) use(std::to_string(i));
  EXPECT_THAT(RenderMetrics(registry), HasSubstr(R"(uses{collection="/other"} 7)"));

  now += 2 * Metrics::kIdleTime;
  use("0");
  use("new");
  EXPECT_THAT(RenderMetrics(registry), HasSubstr(R"(uses{collection="0"} 2)"));
  EXPECT_THAT(RenderMetrics(registry), HasSubstr(R"(uses{collection="new"} 1)"));
  EXPECT_THAT(RenderMetrics(registry), Not(HasSubstr(R"(collection="1")")));
}

}  // namespace
}  // namespace vectron
