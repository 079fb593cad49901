#include "api/qdrant_grpc/formula.h"

#include <cmath>
#include <initializer_list>
#include <string>

#include "api/qdrant_grpc/filter.h"
#include "api/rest/dialect/formula_json.h"
#include "gateway/decode_budget.h"

namespace vectron::api::qdrant_grpc {
namespace {

// Converts the expression of one formula. Single use.
class ExpressionCopier {
 public:
  Status Copy(const pb::Expression& in, size_t depth, gateway::Expression* out) {
    using In = pb::Expression;
    VECTRON_RETURN_IF_ERROR(rest::ChargeFormulaTerm(++term_count_, depth));
    switch (in.variant_case()) {
      case In::kConstant:
        return CopyNumber(in.constant(), &out->constant.emplace());
      case In::kVariable:
        return rest::SetFormulaVariable(in.variable(), out);
      case In::kDatetime:
        return rest::SetFormulaTime(in.datetime(), out);
      case In::kDatetimeKey:
        return CopyPath(Op::kTimeField, in.datetime_key(), out);
      case In::kCondition: {
        out->op = Op::kCondition;
        VECTRON_ASSIGN_OR_RETURN(out->condition, ToCondition(in.condition()));
        return OkStatus();
      }
      case In::kGeoDistance:
        return CopyDistance(in.geo_distance(), out);
      case In::kSum:
        return CopyList(Op::kSum, in.sum().sum(), depth, out);
      case In::kMult:
        return CopyList(Op::kProduct, in.mult().mult(), depth, out);
      case In::kDiv:
        if (in.div().has_by_zero_default()) {
          VECTRON_RETURN_IF_ERROR(CopyNumber(in.div().by_zero_default(), &out->constant.emplace()));
        }
        return CopyOperands(Op::kQuotient, {&in.div().left(), &in.div().right()}, depth, out);
      case In::kPow:
        return CopyOperands(Op::kPower, {&in.pow().base(), &in.pow().exponent()}, depth, out);
      case In::kNeg:
        return CopyOperands(Op::kNegation, {&in.neg()}, depth, out);
      case In::kAbs:
        return CopyOperands(Op::kAbsolute, {&in.abs()}, depth, out);
      case In::kSqrt:
        return CopyOperands(Op::kSquareRoot, {&in.sqrt()}, depth, out);
      case In::kExp:
        return CopyOperands(Op::kExponential, {&in.exp()}, depth, out);
      case In::kLog10:
        return CopyOperands(Op::kLogarithm10, {&in.log10()}, depth, out);
      case In::kLn:
        return CopyOperands(Op::kLogarithm, {&in.ln()}, depth, out);
      case In::kLinDecay:
        return CopyDecay(Op::kLinearDecay, in.lin_decay(), depth, out);
      case In::kExpDecay:
        return CopyDecay(Op::kExponentialDecay, in.exp_decay(), depth, out);
      case In::kGaussDecay:
        return CopyDecay(Op::kGaussDecay, in.gauss_decay(), depth, out);
      case In::kAcosh:
      case In::kMax:
      case In::kMin:
        return MakeError(Reason::kUnsupported, "acosh, max and min are not supported");
      case In::VARIANT_NOT_SET:
        break;
    }
    return InvalidArgument("an expression is missing");
  }

 private:
  using Op = gateway::Expression::Op;

  static Status CopyNumber(float in, double* out) {
    *out = in;
    return std::isfinite(in) ? OkStatus() : InvalidArgument("a number is not finite");
  }

  static Status CopyPath(Op op, const std::string& in, gateway::Expression* out) {
    out->op = op;
    VECTRON_ASSIGN_OR_RETURN(out->path, gateway::DecodePayloadPath(in));
    return OkStatus();
  }

  static Status CopyDistance(const pb::GeoDistance& in, gateway::Expression* out) {
    out->origin.lat = in.origin().lat();
    out->origin.lon = in.origin().lon();
    if (!in.has_origin() ||
        !(std::abs(out->origin.lat) <= 90 && std::abs(out->origin.lon) <= 180)) {
      return InvalidArgument("geo_distance needs an origin with a valid 'lat' and 'lon'");
    }
    return CopyPath(Op::kGeoDistance, in.to(), out);
  }

  Status CopyOperands(Op op, std::initializer_list<const pb::Expression*> operands, size_t depth,
                      gateway::Expression* out) {
    out->op = op;
    for (const pb::Expression* operand : operands) {
      VECTRON_RETURN_IF_ERROR(Copy(*operand, depth + 1, &out->operands.emplace_back()));
    }
    return OkStatus();
  }

  Status CopyList(Op op, const Repeated<pb::Expression>& operands, size_t depth,
                  gateway::Expression* out) {
    out->op = op;
    for (const pb::Expression& operand : operands) {
      VECTRON_RETURN_IF_ERROR(Copy(operand, depth + 1, &out->operands.emplace_back()));
    }
    return OkStatus();
  }

  Status CopyDecay(Op op, const pb::DecayParamsExpression& in, size_t depth,
                   gateway::Expression* out) {
    if (in.has_scale()) VECTRON_RETURN_IF_ERROR(CopyNumber(in.scale(), &out->scale));
    if (in.has_midpoint()) VECTRON_RETURN_IF_ERROR(CopyNumber(in.midpoint(), &out->midpoint));
    if (in.has_target()) return CopyOperands(op, {&in.x(), &in.target()}, depth, out);
    return CopyOperands(op, {&in.x()}, depth, out);
  }

  size_t term_count_ = 0;
};

}  // namespace

Status CopyFormula(const pb::Formula& in, gateway::FormulaQuery* out) {
  for (const auto& default_entry : in.defaults()) {
    VECTRON_ASSIGN_OR_RETURN(const std::string name, rest::CanonicalVariable(default_entry.first));
    JsonWriter json(&(out->defaults[name] = {}));
    VECTRON_RETURN_IF_ERROR(WriteValue(default_entry.second, &json));
  }
  return Annotate(ExpressionCopier().Copy(in.expression(), 1, &out->formula), "formula");
}

}  // namespace vectron::api::qdrant_grpc
