#include <fmt/format.h>

#include <algorithm>

#include "common/budget.h"
#include "common/payload/filter.h"
#include "common/payload/filter_v1.h"
#include "common/payload/parsed_match.h"
#include "common/payload/value_test.h"

namespace vectron {
namespace {

// Evaluates conditions on one point, or on one nested object of a payload.
class Matcher {
 public:
  // If evaluation fails, the error is stored in `*failure`.
  Matcher(const FilterSubject& subject, PayloadValue payload, Status* failure)
      : subject_(subject), payload_(payload), failure_(*failure) {}

  bool Holds(const Filter& filter) {
    const auto holds = [this](const Condition& condition) { return Holds(condition); };
    if (!std::all_of(filter.must.begin(), filter.must.end(), holds)) return false;
    if (std::any_of(filter.must_not.begin(), filter.must_not.end(), holds)) return false;
    if (!filter.should.empty() && std::none_of(filter.should.begin(), filter.should.end(), holds)) {
      return false;
    }
    const auto count = std::count_if(filter.min_should.begin(), filter.min_should.end(), holds);
    return static_cast<uint64_t>(count) >= filter.min_should_count;
  }

 private:
  bool Holds(const Condition& condition) {
    if (!ChargeWork(work::kLookup)) return false;
    return std::visit([this](const auto& body) { return HoldsOne(body); }, condition.body);
  }
  bool HoldsOne(const Filter& filter) { return Holds(filter); }
  bool HoldsOne(const HasId& condition) {
    return subject_.id != nullptr &&
           std::binary_search(condition.ids.begin(), condition.ids.end(), *subject_.id);
  }
  bool HoldsOne(const HasIdSet& condition) {
    ChargeWork(work::kRecord);
    StatusOr<bool> has =
        MakeError(Reason::kUnsupported,
                  fmt::format("has_id_set \"{}\" is not supported here", condition.name));
    if (subject_.id_sets != nullptr) has = subject_.id_sets->Has(condition.name, *subject_.id);
    if (!has.ok()) failure_ = has.status();
    return has.value_or(false);
  }
  bool HoldsOne(const HasVector& condition) {
    return std::find(subject_.vector_names.begin(), subject_.vector_names.end(), condition.name) !=
           subject_.vector_names.end();
  }
  bool HoldsOne(const Slice& slice) { return subject_.id != nullptr && slice.Has(*subject_.id); }
  bool HoldsOne(const Nested& nested) {
    std::vector<PayloadValue> objects;
    CollectValues(payload_, nested.path, &objects);
    return std::any_of(objects.begin(), objects.end(), [&](PayloadValue object) {
      return ChargeWork(work::kStep) && object.is_object() &&
             Matcher({}, object, &failure_).Holds(nested.filter);
    });
  }
  bool HoldsOne(const FieldCondition& condition) {
    std::vector<PayloadValue> values;
    CollectValues(payload_, condition.path, &values);
    if (condition.count.has_value()) {
      const auto in_bounds = [&](uint64_t count) { return condition.count->Contain(count); };
      if (values.empty()) return in_bounds(0);
      return std::any_of(values.begin(), values.end(),
                         [&](PayloadValue value) { return in_bounds(CountOf(value)); });
    }
    if (condition.is_empty.has_value()) {
      return *condition.is_empty == std::all_of(values.begin(), values.end(), IsEmptyValue);
    }
    if (condition.is_null.has_value()) {
      return *condition.is_null == std::any_of(values.begin(), values.end(), HasNull);
    }
    FlattenArrays(&values);
    return std::any_of(condition.tests.begin(), condition.tests.end(), [&](const ValueTest& test) {
      if (condition.version != FilterVersion::kV1) return AnyPasses(test, values);
      return std::any_of(values.begin(), values.end(),
                         [&](PayloadValue value) { return filter_v1::Passes(test, value); });
    });
  }

  const FilterSubject& subject_;
  const PayloadValue payload_;
  Status& failure_;
};

}  // namespace

StatusOr<bool> Matches(const Filter& filter, const FilterSubject& subject) {
  thread_local PayloadParser parser;
  VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser.Parse(subject.payload));
  return MatchesParsed(filter, subject, payload);
}

StatusOr<bool> MatchesParsed(const Filter& filter, const FilterSubject& subject,
                             PayloadValue payload) {
  Status failure;
  const bool holds = Matcher(subject, payload, &failure).Holds(filter);
  VECTRON_RETURN_IF_ERROR(failure);
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kStep));
  return holds;
}

}  // namespace vectron
