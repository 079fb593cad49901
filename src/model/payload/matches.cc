#include <fmt/format.h>

#include <algorithm>

#include "base/budget.h"
#include "model/payload/filter.h"
#include "model/payload/parsed_match.h"
#include "model/payload/predicate.h"

namespace vectron {
namespace {

// Evaluates conditions on one point, or on one nested object of a payload.
class Matcher {
 public:
  // If evaluation fails, the error is stored in `*failure`.
  Matcher(const FilterInput& input, PayloadValue payload, Status* failure)
      : input_(input), payload_(payload), failure_(*failure) {}

  bool Evaluate(const Filter& filter) {
    const auto matches = [this](const Condition& condition) { return Evaluate(condition); };
    if (!std::all_of(filter.must.begin(), filter.must.end(), matches)) return false;
    if (std::any_of(filter.must_not.begin(), filter.must_not.end(), matches)) return false;
    if (!filter.should.empty() &&
        std::none_of(filter.should.begin(), filter.should.end(), matches)) {
      return false;
    }
    const auto count = std::count_if(filter.min_should.begin(), filter.min_should.end(), matches);
    return static_cast<uint64_t>(count) >= filter.min_should_count;
  }

 private:
  bool Evaluate(const Condition& condition) {
    if (!ChargeWork(work::kLookup)) return false;
    return std::visit([this](const auto& body) { return EvaluateOne(body); }, condition.body);
  }
  bool EvaluateOne(const Filter& filter) { return Evaluate(filter); }
  bool EvaluateOne(const HasId& condition) {
    return input_.id != nullptr && condition.Has(*input_.id);
  }
  bool EvaluateOne(const HasIdSet& condition) {
    ChargeWork(work::kRecord);
    StatusOr<bool> is_member =
        MakeError(Reason::kUnsupported,
                  fmt::format("has_id_set \"{}\" is not supported here", condition.name));
    if (input_.id_sets != nullptr) is_member = input_.id_sets->Has(condition.name, *input_.id);
    if (!is_member.ok()) failure_ = is_member.status();
    return is_member.value_or(false);
  }
  bool EvaluateOne(const HasVector& condition) {
    return std::ranges::contains(input_.vector_names, condition.name);
  }
  bool EvaluateOne(const Slice& slice) { return input_.id != nullptr && slice.Has(*input_.id); }
  bool EvaluateOne(const Nested& nested) {
    std::vector<PayloadValue> objects;
    CollectValues(payload_, nested.path, &objects);
    return std::any_of(objects.begin(), objects.end(), [&](PayloadValue object) {
      return ChargeWork(work::kStep) && object.is_object() &&
             Matcher({}, object, &failure_).Evaluate(nested.filter);
    });
  }
  bool EvaluateOne(const FieldCondition& condition) {
    std::vector<PayloadValue> values;
    CollectValues(payload_, condition.path, &values);
    if (condition.count.has_value()) {
      const auto in_bounds = [&](uint64_t count) { return condition.count->Contains(count); };
      if (values.empty()) return in_bounds(0);
      return std::any_of(values.begin(), values.end(),
                         [&](PayloadValue value) { return in_bounds(ValueCountOf(value)); });
    }
    if (condition.is_empty.has_value()) {
      return *condition.is_empty == std::all_of(values.begin(), values.end(), IsEmptyValue);
    }
    if (condition.is_null.has_value()) {
      return *condition.is_null == std::any_of(values.begin(), values.end(), HasNull);
    }
    FlattenArrays(&values);
    return std::any_of(
        condition.predicates.begin(), condition.predicates.end(),
        [&](const ValuePredicate& predicate) { return AnyValueMatches(predicate, values); });
  }

  const FilterInput& input_;
  const PayloadValue payload_;
  Status& failure_;
};

}  // namespace

StatusOr<bool> Matches(const Filter& filter, const FilterInput& input) {
  thread_local PayloadParser parser;
  VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser.Parse(input.payload));
  return MatchesParsedPayload(filter, input, payload);
}

StatusOr<bool> MatchesParsedPayload(const Filter& filter, const FilterInput& input,
                                    PayloadValue payload) {
  Status failure;
  const bool matches = Matcher(input, payload, &failure).Evaluate(filter);
  VECTRON_RETURN_IF_ERROR(failure);
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kStep));
  return matches;
}

}  // namespace vectron
