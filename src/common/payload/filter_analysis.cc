#include "common/payload/filter_analysis.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>
#include <variant>
#include <vector>

#include "common/json_object.h"
#include "common/payload/filter.h"
#include "common/payload/json_writer.h"
#include "common/text/analysis_json.h"

namespace vectron {
namespace {

// The fields whose texts are looked at without an analysis.
std::set<std::string> TextFields(const Filter& filter) {
  const auto lacks_analysis = [](const ValueTest& test) {
    const auto* const match = std::get_if<MatchText>(&test);
    return match != nullptr && match->kind != MatchText::Kind::kPrefix &&
           match->analyzer == nullptr;
  };
  std::set<std::string> paths;
  ForEachCondition(filter, "", [&](const Condition& condition, const std::string& outer) {
    const auto* const field = std::get_if<FieldCondition>(&condition.body);
    if (field == nullptr) return;
    if (std::any_of(field->tests.begin(), field->tests.end(), lacks_analysis)) {
      paths.insert(outer + field->path.ToString());
    }
  });
  return paths;
}

}  // namespace

bool AddTextAnalysis(const PayloadSchema& schema, std::string* filter) {
  const auto is_text = [](const auto& field) { return field.second.type == PayloadType::kText; };
  if (std::none_of(schema.begin(), schema.end(), is_text)) return false;
  const StatusOr<Filter> parsed = ParseFilter(*filter);
  if (!parsed.ok() || parsed->empty()) return false;
  std::string analysis;
  for (const std::string& path : TextFields(*parsed)) {
    auto field = schema.find(path);
    // An array stands for its elements.
    if (field == schema.end() && path.ends_with("[]"))
      field = schema.find(path.substr(0, path.size() - 2));
    if (field == schema.end() || !is_text(*field)) continue;
    analysis.push_back(analysis.empty() ? '{' : ',');
    AppendJsonString(path, &analysis);
    analysis.append(":{");
    AppendTextOptions(field->second.text, &analysis);
    analysis.push_back('}');
  }
  if (analysis.empty()) return false;
  // A filter with conditions is an object, and has a member.
  const size_t begin = filter->find('{') + 1;
  filter->insert(begin, fmt::format(R"("{}":{}}},)", kFilterAnalysisKey, analysis));
  return true;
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
  AddTextAnalysis(schema, &filter);
  return filter;
}

}  // namespace vectron
