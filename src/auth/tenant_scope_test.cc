#include "auth/tenant_scope.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "base/budget.h"
#include "model/payload/filter.h"

namespace vectron::auth {
namespace {

// Returns the payload that an upsert would store, or the error reason if the upsert is rejected.
std::string StoredPayload(const TenantBinding& tenant, std::string payload) {
  WriteOp op = UpsertPoints{.points = {{.id = PointId(1), .payload = std::move(payload)}}};
  const Status status = TenantScope(tenant).RestrictWrite(&op);
  if (!status.ok()) return std::string(ReasonName(ReasonOf(status)));
  return std::get<UpsertPoints>(op).points[0].payload;
}

TEST(TenantScopeTest, SetsTheTenantField) {
  EXPECT_EQ(StoredPayload({"t", "a"}, ""), R"({"t":"a"})");
  EXPECT_EQ(StoredPayload({"t", "a"}, R"({"n":null})"), R"({"n":null,"t":"a"})");
  EXPECT_EQ(StoredPayload({"t", "a"}, R"({"t":"a","t":"a"})"), R"({"t":"a"})");
  EXPECT_EQ(StoredPayload({"t", 7}, R"({"u":{"t":8}})"), R"({"u":{"t":8},"t":7})");
}

TEST(TenantScopeTest, RejectsPayloadWithAnotherTenantValueInAnyJsonForm) {
  for (const char* payload :
       {R"({"t":"b"})", R"({"t":null})", R"({"t":["a","b"]})", R"({"t":"a","t":"b"})",
        R"({"t":"b","t":"a"})", R"({"\u0074":"b"})"}) {
    EXPECT_EQ(StoredPayload({"t", "a"}, payload), "PERMISSION_DENIED") << payload;
  }
  EXPECT_EQ(StoredPayload({"t", 7}, R"({"t":"7"})"), "PERMISSION_DENIED");
  EXPECT_EQ(StoredPayload({"t", "a"}, R"({"t":)"), "INVALID_ARGUMENT");
}

// A tenant can observe whether a request exceeds its limit on CPU work (the work budget). The work
// used must therefore not depend on whether a filter guesses a value in another tenant's payload.
TEST(TenantScopeTest, WorkBudgetUsageDoesNotLeakAnotherTenantsPayload) {
  const auto work_used_for = [](const std::string& guess) {
    const StatusOr<Filter> filter =
        CompileFilter(TenantScope({"t", "a"})
                          .Restrict(AllOf(ValueInFilter("secret", {FilterValue(guess)}),
                                          NonEmptyFieldFilter("other"))));
    Budget budget({.work_max = 1'000'000});
    {
      const BudgetScope scope(&budget);
      EXPECT_FALSE(Matches(*filter, {.payload = R"({"t":"b","secret":"x"})"}).value_or(true));
    }
    return budget.work_used();
  };
  EXPECT_GT(work_used_for("x"), 0u);
  EXPECT_EQ(work_used_for("x"), work_used_for("y"));
}

TEST(TenantScopeTest, DropsOtherTenantsRecordsAndOmitsPayloadThatWasNotRequested) {
  const TenantScope scope({"t", "a"});
  std::vector<Record> records = {{.id = PointId(1), .payload = R"({"t":"b"})"},
                                 {.id = PointId(2), .payload = R"({"t":"a"})"},
                                 {.id = PointId(3)}};
  ASSERT_TRUE(scope.DropOtherTenantsRecords({}, &records).ok());
  ASSERT_EQ(records.size(), 1u);
  EXPECT_EQ(records[0].id, PointId(2));
  EXPECT_EQ(records[0].payload, "");
}

}  // namespace
}  // namespace vectron::auth
