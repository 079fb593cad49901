#include "model/payload/filter_ref.h"

#include <algorithm>
#include <utility>

#include "model/payload/filter.h"
#include "vectron/model/filter.pb.h"

namespace vectron {
namespace {

// Estimates of the memory that each part of a filter needs beyond its serialized bytes.
constexpr size_t kConditionMemoryBytes = 384;
constexpr size_t kObjectMemoryBytes = 64;  // A string, a geo point or a step of a path.

void MeasureList(size_t number_count, size_t string_count, FilterRef::SizeStats* size_stats) {
  if (number_count + string_count > 1) size_stats->value_count += number_count + string_count;
  size_stats->memory_bytes += number_count * sizeof(uint64_t) + string_count * kObjectMemoryBytes;
}

void MeasurePredicate(const model::Predicate& predicate, FilterRef::SizeStats* size_stats) {
  const model::ValueList& list = predicate.has_any_of() ? predicate.any_of() : predicate.none_of();
  MeasureList(list.integers_size() + list.unsigned_integers_size(), list.strings_size(),
              size_stats);
  size_t object_count = 1 + predicate.geo_polygon().exterior().points_size();
  for (const auto& ring : predicate.geo_polygon().interiors()) {
    object_count += 1 + ring.points_size();
  }
  size_stats->memory_bytes += object_count * kObjectMemoryBytes;
}

void MeasureFilter(const model::Filter& filter, size_t depth, FilterRef::SizeStats* size_stats) {
  size_stats->depth = std::max(size_stats->depth, depth);
  for (const auto* clause :
       {&filter.must(), &filter.must_not(), &filter.should(), &filter.min_should()}) {
    for (const model::Condition& condition : *clause) {
      ++size_stats->condition_count;
      const std::string& path =
          condition.has_field() ? condition.field().path() : condition.nested_path();
      const size_t step_count =
          std::count_if(path.begin(), path.end(), [](char c) { return c == '.' || c == '['; });
      size_stats->memory_bytes += kConditionMemoryBytes + step_count * kObjectMemoryBytes;
      const model::IdList& ids = condition.has_id();
      MeasureList(ids.numbers_size(), ids.texts_size() + ids.keys_size(), size_stats);
      for (const auto& predicate : condition.field().predicates())
        MeasurePredicate(predicate, size_stats);
      if (condition.has_filter()) MeasureFilter(condition.filter(), depth + 1, size_stats);
    }
  }
}

using AddToClause = model::Condition* (model::Filter::*)();

// Returns a filter with one condition, which fill(condition) sets.
template <typename Fill>
FilterRef SingleCondition(AddToClause add, const Fill& fill) {
  model::Filter filter;
  fill((filter.*add)());
  return FilterRef::Of(std::move(filter));
}

// Whether merging the clauses of two filters yields their conjunction.
bool CanMergeClauses(const model::Filter& a, const model::Filter& b) {
  const auto has_min_should = [](const model::Filter& filter) {
    return filter.min_should_count() > 0 || !filter.min_should().empty();
  };
  return (a.should().empty() || b.should().empty()) && !(has_min_should(a) && has_min_should(b));
}

FilterRef IdListFilter(AddToClause add, const std::vector<PointId>& ids) {
  return SingleCondition(add, [&](model::Condition* condition) {
    model::IdList* const list = condition->mutable_has_id();
    for (const PointId& id : ids) {
      if (id.has_tenant()) {
        list->add_keys(id.Key());
      } else {
        id.is_number() ? list->add_numbers(id.number()) : list->add_texts(std::string(id.text()));
      }
    }
  });
}

FilterRef ValueListFilter(model::ValueList* (model::Predicate::*list_of)(), const std::string& path,
                          const std::vector<FilterValue>& values) {
  return SingleCondition(&model::Filter::add_must, [&](model::Condition* condition) {
    condition->mutable_field()->set_path(path);
    model::ValueList* const list = (condition->mutable_field()->add_predicates()->*list_of)();
    for (const FilterValue& value : values) {
      if (const auto* text = std::get_if<std::string>(&value)) list->add_strings(*text);
      if (const auto* integer = std::get_if<int64_t>(&value)) list->add_integers(*integer);
      if (const auto* large = std::get_if<uint64_t>(&value)) list->add_unsigned_integers(*large);
      if (const auto* boolean = std::get_if<bool>(&value)) list->set_boolean(*boolean);
    }
  });
}

}  // namespace

struct FilterRef::Body {
  model::Filter message;
  size_t byte_size = 0;
  SizeStats size_stats;
};

FilterRef FilterRef::Of(model::Filter message) {
  FilterRef filter;
  const size_t byte_size = message.ByteSizeLong();
  if (byte_size == 0) return filter;
  SizeStats size_stats{.memory_bytes = byte_size};
  MeasureFilter(message, 0, &size_stats);
  filter.body_ = std::make_shared<const Body>(Body{std::move(message), byte_size, size_stats});
  return filter;
}

const model::Filter& FilterRef::message() const {
  return empty() ? model::Filter::default_instance() : body_->message;
}

size_t FilterRef::ByteSize() const { return empty() ? 0 : body_->byte_size; }

FilterRef::SizeStats FilterRef::size_stats() const {
  return empty() ? SizeStats() : body_->size_stats;
}

bool FilterRef::operator==(const FilterRef& other) const {
  // The message has no maps, so equal messages have equal serializations.
  return body_ == other.body_ ||
         (ByteSize() == other.ByteSize() &&
          message().SerializeAsString() == other.message().SerializeAsString());
}

FilterRef AllOf(FilterRef a, FilterRef b) { return AllOf({std::move(a), std::move(b)}); }

FilterRef AllOf(const std::vector<FilterRef>& filters) {
  // Clients often repeat the same filter on a query and all of its prefetches.
  std::vector<FilterRef> distinct;
  for (const FilterRef& filter : filters) {
    if (!filter.empty() && !std::ranges::contains(distinct, filter)) {
      distinct.push_back(filter);
    }
  }
  if (distinct.size() == 1) return distinct.front();
  model::Filter combined;
  for (const FilterRef& filter : distinct) {
    // Nesting a filter that is already at the depth limit would exceed the limit, so append its
    // conditions to the clauses of `combined` instead.
    if (filter.size_stats().depth == kFilterDepthMax &&
        CanMergeClauses(combined, filter.message())) {
      combined.MergeFrom(filter.message());
    } else {
      *combined.add_must()->mutable_filter() = filter.message();
    }
  }
  return FilterRef::Of(std::move(combined));
}

FilterRef MatchAll() {
  return SingleCondition(&model::Filter::add_must,
                         [](model::Condition* condition) { condition->mutable_filter(); });
}

FilterRef HasIdFilter(const std::vector<PointId>& ids) {
  return IdListFilter(&model::Filter::add_must, ids);
}

FilterRef ExcludeIdsFilter(const std::vector<PointId>& ids) {
  return IdListFilter(&model::Filter::add_must_not, ids);
}

FilterRef HasVectorFilter(const std::string& name) {
  return SingleCondition(&model::Filter::add_must,
                         [&](model::Condition* condition) { condition->set_has_vector(name); });
}

FilterRef NonEmptyFieldFilter(const std::string& path) {
  return SingleCondition(&model::Filter::add_must_not, [&](model::Condition* condition) {
    condition->mutable_field()->set_path(path);
    condition->mutable_field()->set_is_empty(true);
  });
}

FilterRef ValueInFilter(const std::string& path, const std::vector<FilterValue>& values) {
  return ValueListFilter(&model::Predicate::mutable_any_of, path, values);
}

FilterRef ValueNotInFilter(const std::string& path, const std::vector<FilterValue>& values) {
  return ValueListFilter(&model::Predicate::mutable_none_of, path, values);
}

}  // namespace vectron
