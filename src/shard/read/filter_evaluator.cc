#include "shard/read/filter_evaluator.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "index/postings/terms.h"
#include "model/tenant.h"

namespace vectron::shard {
namespace {

Status ChargeSetOperation(const NumberSet& set) {
  return ChargeWorkOrFail(work::kRecord + set.memory_bytes());
}

// Returns non-nested conditions that every point matching `nested` also matches. For example, if
// one element of the array "a" has both x = 1 and y = 2, the point matches a.x = 1 and a.y = 2.
std::vector<FieldCondition> ImpliedBy(const Nested& nested) {
  std::vector<FieldCondition> implied;
  for (const Condition& condition : nested.filter.must) {
    const auto* const field = std::get_if<FieldCondition>(&condition.body);
    if (field == nullptr || field->count || field->is_empty || field->is_null) continue;
    auto& steps = implied.emplace_back(*field).path.steps;
    steps.insert(steps.begin(), nested.path.steps.begin(), nested.path.steps.end());
  }
  return implied;
}

const MatchText* TokenMatchOf(const ValuePredicate& predicate) {
  const auto* const match = std::get_if<MatchText>(&predicate);
  return match != nullptr && match->uses_tokens() ? match : nullptr;
}

bool HasPhrase(const FieldCondition& field) {
  return std::any_of(field.predicates.begin(), field.predicates.end(), [](const auto& predicate) {
    const MatchText* const match = TokenMatchOf(predicate);
    return match != nullptr && match->kind == MatchText::Kind::kPhrase;
  });
}

// Returns the index of each predicate, or else the one that the whole condition needs.
std::vector<IndexDefinition> IndexesFor(const FieldCondition& field) {
  if (field.count || field.is_empty || field.is_null) return {ValuesIndex(field.path)};
  std::vector<IndexDefinition> definitions;
  for (const ValuePredicate& predicate : field.predicates) {
    const MatchText* const match = TokenMatchOf(predicate);
    definitions.push_back(match != nullptr ? TextIndex(field.path, match->analyzer->analysis())
                                           : ValuesIndex(field.path));
  }
  return definitions;
}

NumberSet Difference(NumberSet all, const NumberSet& excluded) {
  all -= excluded;
  return all;
}

}  // namespace

StatusOr<NumberSet> FilterEvaluator::Select(const FilterRef& message) {
  VECTRON_ASSIGN_OR_RETURN(NumberSet all, context_.SelectAll(tenant_));
  if (message.empty()) return all;
  VECTRON_ASSIGN_OR_RETURN(const Filter filter, CompileFilter(message));
  const uint64_t count = all.size();
  StatusOr<NumberSet> selected = Find(filter, std::move(all));
  VECTRON_RETURN_IF_ERROR(CheckBudget());
  if (context_.awaited().empty()) return selected;
  // The read will wait for an index, so have all that it lacks built in the same pass.
  ForEachCondition(filter, "", [&](const Condition& condition, const std::string& outer) {
    const auto* const field = std::get_if<FieldCondition>(&condition.body);
    if (field == nullptr || !outer.empty()) return;
    for (const IndexDefinition& definition : IndexesFor(*field))
      context_.FindOrRequest(definition, tenant_, count).IgnoreError();
  });
  return selected;
}

bool FilterEvaluator::IsIndexed(const Condition& condition) const {
  const auto* const field = std::get_if<FieldCondition>(&condition.body);
  if (field == nullptr) {
    return std::holds_alternative<HasId>(condition.body) ||
           std::holds_alternative<HasIdSet>(condition.body);
  }
  const std::vector<IndexDefinition> definitions = IndexesFor(*field);
  return !HasPhrase(*field) &&
         std::all_of(definitions.begin(), definitions.end(),
                     [this](const auto& definition) { return context_.Find(definition); });
}

StatusOr<NumberSet> FilterEvaluator::Find(const Filter& filter, NumberSet candidates) {
  // Evaluate indexed conditions first, so that the others read fewer payloads.
  std::vector<const Condition*> must;
  for (const Condition& condition : filter.must) must.push_back(&condition);
  if (must.size() > 1) {
    std::stable_partition(must.begin(), must.end(),
                          [this](const Condition* condition) { return IsIndexed(*condition); });
  }
  for (const Condition* condition : must) {
    VECTRON_ASSIGN_OR_RETURN(candidates, Find(*condition, candidates));
  }
  for (const Condition& condition : filter.must_not) {
    VECTRON_ASSIGN_OR_RETURN(const NumberSet found, Find(condition, candidates));
    candidates -= found;
  }
  if (!filter.should.empty()) {
    NumberSet any;
    for (const Condition& condition : filter.should) {
      VECTRON_ASSIGN_OR_RETURN(const NumberSet found, Find(condition, candidates));
      any |= found;
    }
    candidates = std::move(any);
  }
  if (filter.min_should_count == 0) return candidates;
  return FindAtLeast(filter, candidates);
}

StatusOr<NumberSet> FilterEvaluator::FindAtLeast(const Filter& filter,
                                                 const NumberSet& candidates) {
  MemoryCharge memory;
  // at_least[i] holds the numbers that match more than i of the conditions.
  std::vector<NumberSet> at_least(
      std::min<uint64_t>(filter.min_should_count, filter.min_should.size() + 1));
  for (const Condition& condition : filter.min_should) {
    VECTRON_ASSIGN_OR_RETURN(const NumberSet found, Find(condition, candidates));
    for (size_t i = at_least.size(); i-- > 1;) {
      if (at_least[i - 1].empty()) continue;
      VECTRON_RETURN_IF_ERROR(ChargeSetOperation(found));
      const NumberSet both = at_least[i - 1] & found;
      if (at_least[i].empty() && !both.empty())
        VECTRON_RETURN_IF_ERROR(
            memory.Add(std::max(candidates.memory_bytes(), both.memory_bytes())));
      at_least[i] |= both;
    }
    at_least[0] |= found;
  }
  return std::move(at_least.back());
}

StatusOr<NumberSet> FilterEvaluator::Find(const Condition& condition, const NumberSet& candidates) {
  VECTRON_RETURN_IF_ERROR(ChargeSetOperation(candidates));
  const auto& body = condition.body;
  if (const auto* filter = std::get_if<Filter>(&body)) return Find(*filter, candidates);
  if (const auto* has_id = std::get_if<HasId>(&body)) return FindByIds(*has_id, candidates);
  if (const auto* slice = std::get_if<Slice>(&body))
    return FindInIds([slice](const PointId& id) { return slice->Has(id); }, candidates);
  if (const auto* set = std::get_if<HasIdSet>(&body)) {
    VECTRON_ASSIGN_OR_RETURN(
        const auto members,
        context_.state().id_sets.Find(QualifyName(tenant_, set->name), context_.view()));
    return candidates & *members;
  }
  if (std::holds_alternative<HasVector>(body)) return FindByVector(condition, candidates);
  if (std::holds_alternative<Nested>(body)) return FindByNested(condition, candidates);
  return FindByField(condition, candidates);
}

StatusOr<NumberSet> FilterEvaluator::FindByField(const Condition& condition,
                                                 const NumberSet& candidates) {
  const auto& field = std::get<FieldCondition>(condition.body);
  VECTRON_ASSIGN_OR_RETURN(std::optional<NumberSet> found, FindInIndexes(field, candidates));
  if (found.has_value() && !HasPhrase(field)) return *std::move(found);
  return FindInPayloads(condition, found.has_value() ? *found : candidates);
}

StatusOr<NumberSet> FilterEvaluator::FindByNested(const Condition& condition,
                                                  NumberSet candidates) {
  for (const FieldCondition& implied : ImpliedBy(std::get<Nested>(condition.body))) {
    VECTRON_RETURN_IF_ERROR(ChargeSetOperation(candidates));
    VECTRON_ASSIGN_OR_RETURN(std::optional<NumberSet> found, FindInIndexes(implied, candidates));
    if (found.has_value()) candidates = *std::move(found);
  }
  return FindInPayloads(condition, candidates);
}

StatusOr<NumberSet> FilterEvaluator::FindByVector(const Condition& condition,
                                                  const NumberSet& candidates) {
  const ReadView& view = context_.view();
  const std::optional<size_t> field = view.schema().Find(std::get<HasVector>(condition.body).name);
  if (!field.has_value()) return NumberSet();
  if (view.state.totals.vector_counts[*field] == view.state.hash.point_count) return candidates;
  VECTRON_ASSIGN_OR_RETURN(const index::Postings* const points,
                           context_.FindOrRequest(PointsIndex(), {}, candidates.size()));
  if (points == nullptr) return FindInPayloads(condition, candidates);
  const std::string term =
      index::VectorTerm(*field, view.schema().field_state(*field).changed_at_index);
  VECTRON_ASSIGN_OR_RETURN(const NumberSet found, LookUp(*points, [&](ValueLookup& lookup) {
                             return lookup.AddTerm(term);
                           }));
  return candidates & found;
}

StatusOr<NumberSet> FilterEvaluator::FindByIds(const HasId& has_id, const NumberSet& candidates) {
  if (candidates.empty() || has_id.ids.empty()) return NumberSet();
  // Ids without a tenant sort first. Finding them in all tenants takes a scan.
  bool needs_scan = candidates.size() <= has_id.ids.size();
  if (!needs_scan && tenant_.empty() && !has_id.ids.front().has_tenant()) {
    VECTRON_ASSIGN_OR_RETURN(const PointId any,
                             context_.numbers().IdOf(NumberSet::Cursor(&candidates).number()));
    needs_scan = any.has_tenant();
  }
  if (needs_scan) return FindInIds([&](const PointId& id) { return has_id.Has(id); }, candidates);
  std::vector<Number> numbers;
  std::vector<std::string> keys;
  for (size_t i = 0; i < has_id.ids.size(); ++i) {
    const PointId& id = has_id.ids[i];
    keys.push_back(tenant_.empty() || id.has_tenant() ? id.Key() : id.WithTenant(tenant_).Key());
    if (keys.size() < kRecordsPerRead && i + 1 < has_id.ids.size()) continue;
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(keys.size() * work::kRecord));
    VECTRON_ASSIGN_OR_RETURN(const auto found, context_.numbers().Find(std::exchange(keys, {})));
    numbers.insert(numbers.end(), found.begin(), found.end());
  }
  return candidates & NumberSet::Of(numbers);
}

StatusOr<NumberSet> FilterEvaluator::FindInIds(absl::FunctionRef<bool(const PointId&)> matches,
                                               const NumberSet& candidates) {
  NumberSet found;
  for (NumberSet::Cursor it(&candidates); it.valid(); it.Next()) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
    VECTRON_ASSIGN_OR_RETURN(const PointId id, context_.numbers().IdOf(it.number()));
    if (matches(id)) found.Add(it.number());
  }
  return found;
}

StatusOr<NumberSet> FilterEvaluator::FindInPayloads(const Condition& condition,
                                                    const NumberSet& candidates) {
  Filter filter;
  filter.must.push_back(condition);
  NumberSet found;
  const auto test = [&](Number number, const PointId& id, const RecordView& record) -> Status {
    VECTRON_ASSIGN_OR_RETURN(const bool matches,
                             Matches(filter, FilterInputOf(id, record, context_.view().schema())));
    if (matches) found.Add(number);
    return OkStatus();
  };
  VECTRON_RETURN_IF_ERROR(context_.ForEachRecord(candidates, test));
  return found;
}

StatusOr<NumberSet> FilterEvaluator::LookUp(const index::Postings& postings,
                                            absl::FunctionRef<Status(ValueLookup&)> look_up) const {
  NumberSet found;
  VECTRON_ASSIGN_OR_RETURN(std::vector<std::string> scopes, index::ScopesOf(postings, tenant_));
  for (std::string& scope : scopes) {
    ValueLookup lookup(&postings, std::move(scope), &found);
    VECTRON_RETURN_IF_ERROR(look_up(lookup));
  }
  return found;
}

StatusOr<std::optional<NumberSet>> FilterEvaluator::FindInIndexes(const FieldCondition& field,
                                                                  const NumberSet& candidates) {
  std::vector<const index::Postings*> indexes;
  for (const IndexDefinition& definition : IndexesFor(field)) {
    VECTRON_ASSIGN_OR_RETURN(indexes.emplace_back(),
                             context_.FindOrRequest(definition, tenant_, candidates.size()));
    if (indexes.back() == nullptr) return std::optional<NumberSet>();
  }
  const auto with_count = [&](const Bounds<uint64_t>& bounds) {
    return LookUp(*indexes.front(), [&](ValueLookup& lookup) { return lookup.AddCounts(bounds); });
  };
  NumberSet found;
  bool is_negated = false;
  if (field.count.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(found, with_count(*field.count));
    if (field.count->Contains(0)) {  // A missing field has a count of 0.
      VECTRON_ASSIGN_OR_RETURN(const NumberSet present, with_count({}));
      found |= Difference(candidates, present);
    }
  } else if (field.is_empty.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(found, with_count({.gt = 0}));
    is_negated = *field.is_empty;
  } else if (field.is_null.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(
        found, LookUp(*indexes.front(), [](ValueLookup& lookup) { return lookup.AddNulls(); }));
    is_negated = !*field.is_null;
  } else {
    for (size_t i = 0; i < indexes.size(); ++i) {
      VECTRON_ASSIGN_OR_RETURN(NumberSet matches, LookUp(*indexes[i], [&](ValueLookup& lookup) {
                                 return lookup.Add(field.predicates[i]);
                               }));
      i == 0 ? found = std::move(matches) : found |= matches;
    }
  }
  return std::optional(is_negated ? Difference(candidates, found) : candidates & found);
}

}  // namespace vectron::shard
