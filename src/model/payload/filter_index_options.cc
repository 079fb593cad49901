#include "model/payload/filter_index_options.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "model/payload/filter.h"
#include "model/payload/index_message.h"
#include "vectron/model/filter.pb.h"

namespace vectron {
namespace {

// The paths "a" and "a[]" are equivalent.
std::string OtherSpellingOf(const std::string& path) {
  return path.ends_with("[]") ? path.substr(0, path.size() - 2) : path + "[]";
}

// Returns null if `path` has no index of this type.
const PayloadIndex* FindIndex(const PayloadSchema& schema, const std::string& path,
                              PayloadType type) {
  for (const auto it : {schema.find(path), schema.find(OtherSpellingOf(path))}) {
    if (it != schema.end() && it->second.type == type) return &it->second;
  }
  return nullptr;
}

struct NeededOptions {
  std::map<std::string, const TextAnalysis*> text_fields;
  std::set<std::string> uuid_fields;
};

// Records in `options` which fields of `filter` need the settings of a text index or a uuid index.
// `outer` is the path prefix from the enclosing nested conditions. Skips invalid paths.
void CollectOptions(const PayloadSchema& schema, const model::Filter& filter,
                    const std::string& outer, NeededOptions* options) {
  for (const auto* clause :
       {&filter.must(), &filter.must_not(), &filter.should(), &filter.min_should()}) {
    for (const model::Condition& condition : *clause) {
      if (condition.has_nested_path()) {
        const PayloadPath array = ParseNestedPath(condition.nested_path()).value_or(PayloadPath());
        CollectOptions(schema, condition.filter(), outer + array.ToString() + ".", options);
      } else if (condition.has_filter()) {
        CollectOptions(schema, condition.filter(), outer, options);
      }
      for (const model::Predicate& predicate : condition.field().predicates()) {
        const StatusOr<PayloadPath> field = PayloadPath::Parse(condition.field().path());
        if (!field.ok()) break;
        const std::string path = outer + field->ToString();
        if (predicate.has_text() && predicate.text().kind() != model::TextMatch::PREFIX &&
            predicate.text().kind() != model::TextMatch::SUBSTRING) {
          const PayloadIndex* const index = FindIndex(schema, path, PayloadType::kText);
          if (index != nullptr) options->text_fields[path] = &index->text;
        } else if ((predicate.has_any_of() || predicate.has_none_of()) &&
                   FindIndex(schema, path, PayloadType::kUuid) != nullptr) {
          options->uuid_fields.insert(path);
        }
      }
    }
  }
}

// Returns the path of the array whose elements the index on `path` tests separately, or "".
std::string NestedArrayOf(const PayloadSchema& schema, const std::string& path) {
  for (const auto it : {schema.find(path), schema.find(OtherSpellingOf(path))}) {
    if (it == schema.end() || it->second.nested.empty()) continue;
    return ParseNestedPath(it->second.nested).value_or(PayloadPath()).ToString();
  }
  return {};
}

// Turns the conditions on fields with a `nested` index into nested conditions, where that matters:
// the others already match if one element does. Returns true if `filter` changed.
bool NestConditions(const PayloadSchema& schema, const std::string& outer, model::Filter* filter) {
  const auto is_text = [](const model::Predicate& predicate) { return predicate.has_text(); };
  bool has_changed = false;
  for (auto* clause : {filter->mutable_must(), filter->mutable_must_not(), filter->mutable_should(),
                       filter->mutable_min_should()}) {
    for (model::Condition& condition : *clause) {
      if (condition.has_filter()) {
        std::string inner = outer;
        if (condition.has_nested_path())
          inner +=
              ParseNestedPath(condition.nested_path()).value_or(PayloadPath()).ToString() + ".";
        has_changed |= NestConditions(schema, inner, condition.mutable_filter());
        continue;
      }
      const auto& predicates = condition.field().predicates();
      if (!condition.field().has_is_empty() &&
          std::none_of(predicates.begin(), predicates.end(), is_text)) {
        continue;
      }
      const StatusOr<PayloadPath> field = PayloadPath::Parse(condition.field().path());
      if (!field.ok()) continue;
      const std::string path = outer + field->ToString();
      const std::string array = NestedArrayOf(schema, path);
      if (array.size() <= outer.size()) continue;
      model::FieldCondition element = condition.field();
      element.set_path(path.substr(array.size() + 1));
      condition.set_nested_path(array.substr(outer.size()));
      *condition.mutable_filter()->add_must()->mutable_field() = std::move(element);
      has_changed = true;
    }
  }
  return has_changed;
}

bool ApplyNestedIndexes(const PayloadSchema& schema, FilterRef* filter) {
  const auto is_nested = [](const auto& field) { return !field.second.nested.empty(); };
  if (filter->empty() || std::none_of(schema.begin(), schema.end(), is_nested)) return false;
  model::Filter message = filter->message();
  if (!NestConditions(schema, "", &message)) return false;
  *filter = FilterRef::Of(std::move(message));
  return true;
}

}  // namespace

bool AddIndexOptions(const PayloadSchema& schema, FilterRef* filter) {
  if (filter->message().has_options()) return false;
  const bool is_nested = ApplyNestedIndexes(schema, filter);
  const auto has_options = [](const auto& field) {
    return field.second.type == PayloadType::kText || field.second.type == PayloadType::kUuid;
  };
  if (std::none_of(schema.begin(), schema.end(), has_options)) return is_nested;
  NeededOptions needed;
  CollectOptions(schema, filter->message(), "", &needed);
  if (needed.text_fields.empty() && needed.uuid_fields.empty()) return is_nested;
  model::Filter message = filter->message();
  for (const auto& [path, analysis] : needed.text_fields) {
    auto* const field = message.mutable_options()->add_text_fields();
    field->set_path(path);
    FillTextAnalysis(*analysis, field->mutable_analysis());
  }
  for (const std::string& path : needed.uuid_fields)
    message.mutable_options()->add_uuid_fields(path);
  *filter = FilterRef::Of(std::move(message));
  return true;
}

StatusOr<IndexedText> RequireTextIndex(const PayloadSchema& schema, std::string_view name) {
  StatusOr<PayloadPath> path = PayloadPath::Parse(name);
  const PayloadIndex* const index =
      path.ok() ? FindIndex(schema, path->ToString(), PayloadType::kText) : nullptr;
  for (const auto& [declared_path, declared] : schema) {
    if (&declared == index) path = PayloadPath::Parse(declared_path);  // It may add or omit "[]".
  }
  if (index != nullptr && path.ok()) return IndexedText{*std::move(path), index->text};
  return InvalidArgument(fmt::format(
      R"(the payload field '{}' has no text index; create one with {{"type": "text", "scoring": true}})",
      name));
}

bool HasUuidIndex(const PayloadSchema& schema, const PayloadPath& path) {
  return FindIndex(schema, path.ToString(), PayloadType::kUuid) != nullptr;
}

FilterRef FilterOnAllIndexedFields(const PayloadSchema& schema) {
  model::Filter message;
  for (const auto& [path, index] : schema) {
    model::FieldCondition* const field = message.add_must()->mutable_field();
    field->set_path(path);
    // The conditions are arbitrary. Their only purpose is to require each field's index.
    if (index.type == PayloadType::kText) {
      field->add_predicates()->mutable_text()->set_text("a");
    } else {
      field->set_is_null(true);
    }
  }
  FilterRef filter = FilterRef::Of(std::move(message));
  AddIndexOptions(schema, &filter);
  return filter;
}

}  // namespace vectron
