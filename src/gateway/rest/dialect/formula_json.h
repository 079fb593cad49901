#pragma once

#include <map>
#include <string>

#include "common/error.h"
#include "gateway/query/query_tree.h"
#include "gateway/rest/dialect/json_reader.h"

namespace vectron::gateway::rest {

// Reads a formula: a number, a field path, "$score", "$score[1]", a condition, or an operation such
// as {"sum":["$score",{"mult":[0.5,"stars"]}]}.
Status ReadFormula(JsonReader* json, Expression* formula);
// Reads the default values for missing fields and scores, such as {"stars":0}.
Status ReadFormulaDefaults(JsonReader* json, std::map<std::string, std::string>* defaults);

}  // namespace vectron::gateway::rest
