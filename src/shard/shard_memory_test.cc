#include <gtest/gtest.h>

#include <atomic>

#include "base/budget.h"
#include "base/runtime.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

class ShardMemoryTest : public ShardFixture {
 protected:
  static constexpr uint64_t kLimitBytes = 64 << 20;

  ShardMemoryTest() {
    options_.descriptor.vectors[0].dimension = 1024;
    options_.descriptor.vectors[0].quantization = Quantization::kNone;  // Requires the vectors.
    options_.descriptor.vectors[0].index.set_m(4);
    options_.descriptor.vectors[0].index.set_ef_construct(8);
    ShardEnvironment environment = Environment();
    environment.memory = &memory_;
    shard_ = Shard::Open(options_, environment).value();
  }
  // The shard uses memory_, so it must be destroyed first.
  ~ShardMemoryTest() override { Kill(); }

  // Stores points with ids 0 to count - 1, each with a vector of 4 KiB.
  std::vector<PointId> StoreDense(uint64_t count) {
    Random random(1);
    std::vector<PointId> ids;
    std::vector<Point> points;
    for (uint64_t id = 0; id < count; ++id) {
      std::vector<float> values(1024);
      for (float& value : values) value = static_cast<float>(random.Uniform());
      ids.emplace_back(id);
      points.push_back({PointId(id), {{"", std::move(values)}}, ""});
    }
    EXPECT_TRUE(Upsert(std::move(points)).ok());
    return ids;
  }

  std::atomic<uint64_t> used_bytes_{0};
  MemoryGovernor memory_{kLimitBytes, [this] { return used_bytes_.load(); }};
};

TEST_F(ShardMemoryTest, MemoryChargedToSearchIsCappedByPointCount) {
  StoreDense(100);
  for (const uint32_t offset : {0u, 50u, UINT32_MAX - 1}) {
    const SearchQuery query{
        .vector = std::vector<float>(1024, 1), .k = UINT32_MAX, .offset = offset};
    const auto search_with = [&](size_t memory_bytes_max) {
      Budget budget({.memory_bytes_max = memory_bytes_max});
      return RunWithBudget(&budget, [&] { return SearchIn(*shard_, query, {}); });
    };
    EXPECT_EQ(search_with(100'000).value().size(), 100u);
    EXPECT_EQ(ReasonOf(search_with(1'000).status()), Reason::kLimitExceeded);
  }
}

}  // namespace
}  // namespace vectron::shard
