#pragma once

#include <map>
#include <string>
#include <string_view>

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "gateway/query/query_tree.h"

namespace vectron::api::rest {

// A formula is an expression that computes a new score for each search hit. Each node of its
// expression tree is called a term.

// Call once for each term while parsing a formula. Checks the limits on the number of terms and on
// nesting, and charges the term to the request's memory budget. `term_count` is the number of terms
// so far, including this one. `depth` is this term's nesting depth, 1 for the root.
Status CheckFormulaLimitsAndChargeMemory(size_t term_count, size_t depth);
// Makes `term` a reference to the variable `name`, which is a field path, "$score" or "$score[N]".
Status SetFormulaVariable(std::string_view name, gateway::Expression* term);
// Makes `term` a constant: the datetime `text`, in seconds since the Unix epoch.
Status SetFormulaDatetime(std::string_view text, gateway::Expression* term);
// Returns the canonical spelling of a variable name, which is its key in FormulaQuery::defaults.
StatusOr<std::string> CanonicalVariable(std::string_view name);

// Reads a formula: a number, a field path, "$score", "$score[1]", a condition, or an operation such
// as {"sum":["$score",{"mult":[0.5,"stars"]}]}.
Status ReadFormula(JsonReader* json, gateway::Expression* formula);
// Reads the default values for missing fields and scores, such as {"stars":0}.
Status ReadFormulaDefaults(JsonReader* json, std::map<std::string, std::string>* defaults);

}  // namespace vectron::api::rest
