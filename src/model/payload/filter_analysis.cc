#include "model/payload/filter_analysis.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <variant>
#include <vector>

#include "model/payload/filter.h"
#include "model/payload/json_writer.h"
#include "model/text/analysis_json.h"

namespace vectron {
namespace {

// Returns null if `path` has no index of this type. "a" and "a[]" name the same values.
const PayloadIndex* FindIndex(const PayloadSchema& schema, const std::string& path,
                              PayloadType type) {
  const std::string alias = path.ends_with("[]") ? path.substr(0, path.size() - 2) : path + "[]";
  for (const auto it : {schema.find(path), schema.find(alias)}) {
    if (it != schema.end() && it->second.type == type) return &it->second;
  }
  return nullptr;
}

struct IndexOptions {
  std::map<std::string, const TextAnalysis*> text_fields;
  std::set<std::string> uuid_fields;
};

IndexOptions MissingOptions(const PayloadSchema& schema, const Filter& filter) {
  IndexOptions options;
  ForEachCondition(filter, "", [&](const Condition& condition, const std::string& outer) {
    const auto* const field = std::get_if<FieldCondition>(&condition.body);
    if (field == nullptr) return;
    const std::string path = outer + field->path.ToString();
    for (const ValuePredicate& predicate : field->predicates) {
      const auto* const text = std::get_if<MatchText>(&predicate);
      if (text != nullptr && text->uses_tokens() && !text->has_index) {
        const PayloadIndex* const index = FindIndex(schema, path, PayloadType::kText);
        if (index != nullptr) options.text_fields[path] = &index->text;
      }
      const auto* const values = std::get_if<MatchValues>(&predicate);
      if (values != nullptr && !values->compares_uuids &&
          FindIndex(schema, path, PayloadType::kUuid) != nullptr) {
        options.uuid_fields.insert(path);
      }
    }
  });
  return options;
}

}  // namespace

bool AddIndexOptions(const PayloadSchema& schema, std::string* filter) {
  const auto has_options = [](const auto& field) {
    return field.second.type == PayloadType::kText || field.second.type == PayloadType::kUuid;
  };
  if (std::none_of(schema.begin(), schema.end(), has_options)) return false;
  const StatusOr<Filter> parsed = ParseFilter(*filter);
  if (!parsed.ok() || parsed->empty()) return false;
  const IndexOptions options = MissingOptions(schema, *parsed);
  std::string members;
  JsonWriter json(&members);
  if (!options.text_fields.empty()) {
    json.Key(kFilterAnalysisKey).Begin('{');
    for (const auto& [path, analysis] : options.text_fields) {
      json.Key(path).Begin('{');
      AppendTextOptions(*analysis, &members);
      json.End('}');
    }
    json.End('}');
  }
  if (!options.uuid_fields.empty()) {
    json.Key(kFilterUuidFieldsKey).Begin('[');
    for (const std::string& path : options.uuid_fields) json.Value(path);
    json.End(']');
  }
  if (members.empty()) return false;
  // A filter with conditions is an object with at least one member.
  filter->insert(filter->find('{') + 1, members + ",");
  return true;
}

bool HasUuidIndex(const PayloadSchema& schema, const PayloadPath& path) {
  return FindIndex(schema, path.ToString(), PayloadType::kUuid) != nullptr;
}

std::string FilterOverIndexes(const PayloadSchema& schema) {
  if (schema.empty()) return "";
  std::string filter;
  JsonWriter json(&filter);
  json.Begin('{').Key("must").Begin('[');
  for (const auto& [field, index] : schema) {
    json.Begin('{').Key("key").Value(field);
    if (index.type == PayloadType::kText) {
      json.Key("match").Begin('{').Key("text").Value("a").End('}');
    } else {
      json.Key("is_null").Value(true);
    }
    json.End('}');
  }
  json.End(']').End('}');
  AddIndexOptions(schema, &filter);
  return filter;
}

}  // namespace vectron
