#include "api/rest/qdrant_json/formula_json.h"

#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <initializer_list>
#include <string_view>
#include <utility>

#include "gateway/decode_budget.h"
#include "gateway/query/formula.h"
#include "model/payload/predicate.h"

namespace vectron::api::rest {
namespace {

using Op = gateway::Expression::Op;
using Value = simdjson::dom::element;

// Operations whose JSON value is just their operand, or an array of operands.
constexpr std::array<std::pair<std::string_view, Op>, 11> kSimpleOps = {{
    {"sum", Op::kSum},
    {"mult", Op::kProduct},
    {"max", Op::kMaximum},
    {"min", Op::kMinimum},
    {"neg", Op::kNegation},
    {"abs", Op::kAbsolute},
    {"sqrt", Op::kSquareRoot},
    {"exp", Op::kExponential},
    {"log10", Op::kLogarithm10},
    {"ln", Op::kLogarithm},
    {"acosh", Op::kInverseHyperbolicCosine},
}};
constexpr std::array<std::pair<std::string_view, Op>, 3> kDecayOps = {{
    {"lin_decay", Op::kLinearDecay},
    {"exp_decay", Op::kExponentialDecay},
    {"gauss_decay", Op::kGaussDecay},
}};

template <size_t kCount>
const Op* FindOp(const std::array<std::pair<std::string_view, Op>, kCount>& ops,
                 std::string_view name) {
  for (const auto& [op_name, op] : ops) {
    if (op_name == name) return &op;
  }
  return nullptr;
}

// Parses "$score[N]", the score from the query's Nth prefetch (subquery), and returns N. "$score"
// means "$score[0]".
StatusOr<uint32_t> ParseScoreName(std::string_view name) {
  constexpr std::string_view kScore = "$score";
  if (name == kScore) return 0;
  uint32_t prefetch = 0;
  const char* const end = name.data() + name.size();
  if (name.substr(0, kScore.size()) == kScore && name.size() > kScore.size() + 2 &&
      name[kScore.size()] == '[' && name.back() == ']') {
    const auto [last, error] = std::from_chars(name.data() + kScore.size() + 1, end - 1, prefetch);
    if (error == std::errc() && last == end - 1) return prefetch;
  }
  return InvalidArgument(fmt::format("'{}' is neither $score nor $score[N]", name.substr(0, 64)));
}

class FormulaParser {
 public:
  Status Read(Value value, size_t depth, gateway::Expression* term) {
    VECTRON_RETURN_IF_ERROR(CheckFormulaLimitsAndChargeMemory(++term_count_, depth));
    std::string_view name;
    if (value.is_number()) return ReadConstant(value, term);
    if (value.get(name) == simdjson::SUCCESS) return SetFormulaVariable(name, term);
    simdjson::dom::object object;
    if (value.get(object) != simdjson::SUCCESS || object.size() == 0) {
      return InvalidArgument("expected a number, a field, a condition or an operation");
    }
    if (object.size() == 1) {
      const auto member = *object.begin();
      const std::string_view key = member.key;
      bool is_known = true;
      Status status = ReadOperation(key, member.value, depth, term, &is_known);
      if (is_known) return status.ok() ? status : Annotate(status, key);
    }
    term->op = Op::kCondition;
    VECTRON_ASSIGN_OR_RETURN(term->condition, gateway::DecodeFilterJson(simdjson::minify(value),
                                                                        FilterSyntax::kCondition));
    return OkStatus();
  }

 private:
  static Status ReadNumber(Value value, double* number) {
    if (value.get(*number) == simdjson::SUCCESS && std::isfinite(*number)) return OkStatus();
    return InvalidArgument("expected a number");
  }
  static Status ReadPath(Value value, PayloadPath* path) {
    std::string_view text;
    if (value.get(text) != simdjson::SUCCESS) return InvalidArgument("expected a field path");
    VECTRON_ASSIGN_OR_RETURN(*path, gateway::DecodePayloadPath(text));
    return OkStatus();
  }

  // Returns `value` as an object. Fails if it has a member that is not in `allowed_keys`.
  static StatusOr<simdjson::dom::object> ReadObject(
      Value value, std::initializer_list<std::string_view> allowed_keys) {
    simdjson::dom::object object;
    if (value.get(object) != simdjson::SUCCESS) return InvalidArgument("expected an object");
    for (const auto member : object) {
      if (std::ranges::contains(allowed_keys, member.key)) continue;
      return InvalidArgument(fmt::format("unknown field '{}'", member.key.substr(0, 64)));
    }
    return object;
  }

  static Status ReadConstant(Value value, gateway::Expression* term) {
    term->op = Op::kConstant;
    return ReadNumber(value, &term->constant.emplace());
  }

  // Sets `is_known` to false if `key` is not an operation.
  Status ReadOperation(std::string_view key, Value value, size_t depth, gateway::Expression* term,
                       bool* is_known) {
    if (const Op* op = FindOp(kSimpleOps, key); op != nullptr) {
      term->op = *op;
      return ReadOperands(value, depth, term);
    }
    if (const Op* op = FindOp(kDecayOps, key); op != nullptr) {
      term->op = *op;
      return ReadDecay(value, depth, term);
    }
    if (key == "div" || key == "pow") {
      term->op = key == "div" ? Op::kQuotient : Op::kPower;
      return ReadBinaryOp(value, depth, term);
    }
    if (key == "datetime_key") {
      term->op = Op::kTimeField;
      return ReadPath(value, &term->path);
    }
    if (key == "datetime") return ReadTime(value, term);
    if (key == "geo_distance") return ReadDistance(value, term);
    *is_known = false;
    return OkStatus();
  }

  // sum, mult, max and min take an array of operands. The other operations take a single one.
  Status ReadOperands(Value value, size_t depth, gateway::Expression* term) {
    if (term->op != Op::kSum && term->op != Op::kProduct && term->op != Op::kMaximum &&
        term->op != Op::kMinimum) {
      return Read(value, depth + 1, &term->operands.emplace_back());
    }
    simdjson::dom::array array;
    if (value.get(array) != simdjson::SUCCESS) return InvalidArgument("expected an array");
    for (const Value operand : array) {
      VECTRON_RETURN_IF_ERROR(Read(operand, depth + 1, &term->operands.emplace_back()));
    }
    return OkStatus();
  }

  Status ReadBinaryOp(Value value, size_t depth, gateway::Expression* term) {
    const bool is_quotient = term->op == Op::kQuotient;
    const char* const names[] = {is_quotient ? "left" : "base", is_quotient ? "right" : "exponent"};
    VECTRON_ASSIGN_OR_RETURN(const simdjson::dom::object object,
                             is_quotient ? ReadObject(value, {"left", "right", "by_zero_default"})
                                         : ReadObject(value, {"base", "exponent"}));
    for (const char* name : names) {
      Value operand;
      if (object.at_key(name).get(operand) != simdjson::SUCCESS) {
        return InvalidArgument(fmt::format("'{}' is missing", name));
      }
      VECTRON_RETURN_IF_ERROR(Read(operand, depth + 1, &term->operands.emplace_back()));
    }
    Value default_value;
    const bool has_default =
        is_quotient && object.at_key("by_zero_default").get(default_value) == simdjson::SUCCESS &&
        !default_value.is_null();
    return has_default ? ReadNumber(default_value, &term->constant.emplace()) : OkStatus();
  }

  Status ReadDecay(Value value, size_t depth, gateway::Expression* term) {
    VECTRON_ASSIGN_OR_RETURN(const simdjson::dom::object object,
                             ReadObject(value, {"x", "target", "scale", "midpoint"}));
    for (const char* name : {"x", "target"}) {
      Value operand;
      const bool is_present =
          object.at_key(name).get(operand) == simdjson::SUCCESS && !operand.is_null();
      if (is_present) {
        VECTRON_RETURN_IF_ERROR(Read(operand, depth + 1, &term->operands.emplace_back()));
      } else if (term->operands.empty()) {
        return InvalidArgument("'x' is missing");
      }
    }
    for (const auto& [name, number] :
         {std::pair("scale", &term->scale), std::pair("midpoint", &term->midpoint)}) {
      Value argument;
      if (object.at_key(name).get(argument) != simdjson::SUCCESS || argument.is_null()) continue;
      VECTRON_RETURN_IF_ERROR(ReadNumber(argument, number));
    }
    return OkStatus();
  }

  static Status ReadTime(Value value, gateway::Expression* term) {
    std::string_view text;
    return SetFormulaDatetime(value.get(text) == simdjson::SUCCESS ? text : "", term);
  }

  static Status ReadDistance(Value value, gateway::Expression* term) {
    term->op = Op::kGeoDistance;
    VECTRON_ASSIGN_OR_RETURN(const simdjson::dom::object object,
                             ReadObject(value, {"origin", "to"}));
    Value origin;
    Value to;
    if (object.at_key("origin").get(origin) != simdjson::SUCCESS ||
        object.at_key("to").get(to) != simdjson::SUCCESS) {
      return InvalidArgument("expected 'origin' (a geo point) and 'to' (a field path)");
    }
    const std::optional<GeoPoint> geo_point = GeoPointOf(origin);
    if (!geo_point.has_value()) {
      return InvalidArgument("expected an origin with a 'lat' and a 'lon'");
    }
    term->origin = *geo_point;
    return ReadPath(to, &term->path);
  }

  size_t term_count_ = 0;
};

}  // namespace

Status CheckFormulaLimitsAndChargeMemory(size_t term_count, size_t depth) {
  if (term_count > gateway::kFormulaTermsMax || depth > gateway::kFormulaDepthMax) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("more than {} terms, or nested more than {} deep",
                                 gateway::kFormulaTermsMax, gateway::kFormulaDepthMax));
  }
  return gateway::ChargeDecodedBytes(sizeof(gateway::Expression));
}

Status SetFormulaVariable(std::string_view name, gateway::Expression* term) {
  if (!name.empty() && name.front() == '$') {
    term->op = Op::kScore;
    VECTRON_ASSIGN_OR_RETURN(term->prefetch, ParseScoreName(name));
    return OkStatus();
  }
  term->op = Op::kField;
  VECTRON_ASSIGN_OR_RETURN(term->path, gateway::DecodePayloadPath(name));
  return OkStatus();
}

Status SetFormulaDatetime(std::string_view text, gateway::Expression* term) {
  constexpr double kMicrosPerSecond = 1e6;
  const std::optional<int64_t> time = ParseTimeUs(text);
  if (!time.has_value()) return InvalidArgument("expected a date such as 2023-02-08T10:49:00Z");
  term->op = Op::kConstant;
  term->constant = static_cast<double>(*time) / kMicrosPerSecond;
  return OkStatus();
}

StatusOr<std::string> CanonicalVariable(std::string_view name) {
  gateway::Expression term;
  VECTRON_RETURN_IF_ERROR(SetFormulaVariable(name, &term));
  return term.op == Op::kScore ? gateway::PrefetchScoreKey(term.prefetch) : term.path.ToString();
}

Status ReadFormula(JsonReader* json, gateway::Expression* formula) {
  std::string_view raw;
  VECTRON_RETURN_IF_ERROR(json->ReadRaw(&raw));
  MemoryCharge memory;
  VECTRON_RETURN_IF_ERROR(memory.Add(raw.size() * kJsonDocumentBytesPerByte));
  PayloadParser parser;
  const StatusOr<Value> root = parser.Parse(raw);
  if (!root.ok()) return json->Error("cannot parse the formula");
  const Status status = FormulaParser().Read(*root, 1, formula);
  return status.ok() ? status : Annotate(status, "formula");
}

Status ReadFormulaDefaults(JsonReader* json, std::map<std::string, std::string>* defaults) {
  if (json->TryReadNull()) return OkStatus();
  return json->ReadObject([&](std::string_view key) -> Status {
    VECTRON_ASSIGN_OR_RETURN(const std::string name, CanonicalVariable(key));
    std::string_view raw;
    VECTRON_RETURN_IF_ERROR(json->ReadRaw(&raw));
    (*defaults)[name] = raw;
    return OkStatus();
  });
}

}  // namespace vectron::api::rest
