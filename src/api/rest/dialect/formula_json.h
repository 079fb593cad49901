#pragma once

#include <map>
#include <string>

#include "api/rest/dialect/json_reader.h"
#include "base/error.h"
#include "gateway/query/query_tree.h"

namespace vectron::api::rest {

// Reads a formula: a number, a field path, "$score", "$score[1]", a condition, or an operation such
// as {"sum":["$score",{"mult":[0.5,"stars"]}]}.
Status ReadFormula(JsonReader* json, gateway::Expression* formula);
// Reads the default values for missing fields and scores, such as {"stars":0}.
Status ReadFormulaDefaults(JsonReader* json, std::map<std::string, std::string>* defaults);

}  // namespace vectron::api::rest
