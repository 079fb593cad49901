#include "model/settings_reflection.h"

#include <fmt/format.h>

#include <cmath>
#include <limits>
#include <string>

#include "base/check.h"

namespace vectron {
namespace {

static_assert(std::numeric_limits<SettingValue>::digits >= 64);

bool IsFloatingPoint(const SettingField& field) {
  return field.cpp_type() == SettingField::CPPTYPE_FLOAT ||
         field.cpp_type() == SettingField::CPPTYPE_DOUBLE;
}

SettingRange RangeOfType(const SettingField& field) {
  constexpr SettingValue kInfinity = std::numeric_limits<SettingValue>::infinity();
  if (field.cpp_type() == SettingField::CPPTYPE_UINT32) return {0, UINT32_MAX};
  if (field.cpp_type() == SettingField::CPPTYPE_UINT64) return {0, UINT64_MAX};
  return {-kInfinity, kInfinity};
}

// The bounds of a float are rounded like its values, so that 0.1 is within a maximum of 0.1.
SettingValue RoundBound(const SettingField& field, double bound) {
  return field.cpp_type() == SettingField::CPPTYPE_FLOAT ? static_cast<float>(bound) : bound;
}

SettingValue DefaultValueOf(const SettingField& field) {
  switch (field.cpp_type()) {
    case SettingField::CPPTYPE_BOOL:
      return field.default_value_bool();
    case SettingField::CPPTYPE_UINT32:
      return field.default_value_uint32();
    case SettingField::CPPTYPE_UINT64:
      return field.default_value_uint64();
    case SettingField::CPPTYPE_FLOAT:
      return field.default_value_float();
    case SettingField::CPPTYPE_DOUBLE:
      return field.default_value_double();
    default:
      VECTRON_CHECK(field.cpp_type() == SettingField::CPPTYPE_ENUM);
      return field.default_value_enum()->number();
  }
}

std::string FormatSetting(const SettingField& field, SettingValue value) {
  if (field.cpp_type() == SettingField::CPPTYPE_FLOAT) {
    return fmt::format("{}", static_cast<float>(value));
  }
  return IsFloatingPoint(field) ? fmt::format("{}", static_cast<double>(value))
                                : std::to_string(static_cast<uint64_t>(value));
}

// Checks the ranges of the fields of one message type. It reads the options only once, because
// every search is validated. Immutable.
class RangeChecker {
 public:
  // `name_of` returns the name of a field for errors.
  RangeChecker(const google::protobuf::Descriptor& type, Reason reason,
               std::string (*name_of)(const SettingField&))
      : reason_(reason) {
    for (int i = 0; i < type.field_count(); ++i) {
      const SettingField& field = *type.field(i);
      const model::SettingOptions& options = SettingOptionsOf(field);
      if (!options.has_min() && !options.has_max() && !IsFloatingPoint(field)) continue;
      rules_.push_back({&field, name_of(field), DefaultValueOf(field), ValidRangeOf(field)});
    }
  }

  Status Check(const google::protobuf::Message& message) const {
    for (const Rule& rule : rules_) {
      const SettingValue value = GetSetting(message, *rule.field);
      if (value == rule.default_value) continue;  // It may stand for "not set".
      if (std::isfinite(value) && value >= rule.range.min && value <= rule.range.max) continue;
      return MakeError(reason_, Describe(rule, value));
    }
    return OkStatus();
  }

 private:
  struct Rule {
    const SettingField* field;
    std::string name;
    SettingValue default_value;
    SettingRange range;
  };

  static std::string Describe(const Rule& rule, SettingValue value) {
    const model::SettingOptions& options = SettingOptionsOf(*rule.field);
    if (!options.has_min() && !options.has_max()) return rule.name + " is not a finite number";
    const auto text = [&](SettingValue number) { return FormatSetting(*rule.field, number); };
    const std::string requirement = options.has_max()
                                        ? text(rule.range.min) + " to " + text(rule.range.max)
                                        : "at least " + text(rule.range.min);
    return fmt::format("{} is {}, it must be {}", rule.name, text(value), requirement);
  }

  const Reason reason_;
  std::vector<Rule> rules_;
};

}  // namespace

const model::SettingOptions& SettingOptionsOf(const SettingField& field) {
  return field.options().GetExtension(model::setting);
}

std::string_view JsonPathOf(const SettingField& field) {
  constexpr int kFirstHiddenFieldNumber = 100;
  if (field.number() >= kFirstHiddenFieldNumber) return {};
  const model::SettingOptions& options = SettingOptionsOf(field);
  return options.has_json() ? options.json() : field.name();
}

std::string_view GrpcPathOf(const SettingField& field) {
  const model::SettingOptions& options = SettingOptionsOf(field);
  return options.has_grpc() ? options.grpc() : field.name();
}

SettingRange ValidRangeOf(const SettingField& field) {
  const model::SettingOptions& options = SettingOptionsOf(field);
  SettingRange range = RangeOfType(field);
  if (options.has_min()) range.min = RoundBound(field, options.min());
  if (options.has_max()) range.max = RoundBound(field, options.max());
  return range;
}

SettingRange JsonRangeOf(const SettingField& field) {
  const model::SettingOptions& options = SettingOptionsOf(field);
  if (!options.has_qdrant_min()) return ValidRangeOf(field);
  return {RoundBound(field, options.qdrant_min()), RangeOfType(field).max};
}

SettingValue GetSetting(const google::protobuf::Message& message, const SettingField& field) {
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  switch (field.cpp_type()) {
    case SettingField::CPPTYPE_BOOL:
      return reflection.GetBool(message, &field);
    case SettingField::CPPTYPE_UINT32:
      return reflection.GetUInt32(message, &field);
    case SettingField::CPPTYPE_UINT64:
      return reflection.GetUInt64(message, &field);
    case SettingField::CPPTYPE_FLOAT:
      return reflection.GetFloat(message, &field);
    case SettingField::CPPTYPE_DOUBLE:
      return reflection.GetDouble(message, &field);
    default:
      VECTRON_CHECK(field.cpp_type() == SettingField::CPPTYPE_ENUM);
      return reflection.GetEnumValue(message, &field);
  }
}

void SetSetting(const SettingField& field, SettingValue value, google::protobuf::Message* message) {
  const google::protobuf::Reflection& reflection = *message->GetReflection();
  switch (field.cpp_type()) {
    case SettingField::CPPTYPE_BOOL:
      return reflection.SetBool(message, &field, value != 0);
    case SettingField::CPPTYPE_UINT32:
      return reflection.SetUInt32(message, &field, static_cast<uint32_t>(value));
    case SettingField::CPPTYPE_UINT64:
      return reflection.SetUInt64(message, &field, static_cast<uint64_t>(value));
    case SettingField::CPPTYPE_FLOAT:
      return reflection.SetFloat(message, &field, static_cast<float>(value));
    case SettingField::CPPTYPE_DOUBLE:
      return reflection.SetDouble(message, &field, static_cast<double>(value));
    default:
      VECTRON_CHECK(field.cpp_type() == SettingField::CPPTYPE_ENUM);
      return reflection.SetEnumValue(message, &field, static_cast<int>(value));
  }
}

bool HasDefaultValue(const google::protobuf::Message& message, const SettingField& field) {
  return GetSetting(message, field) == DefaultValueOf(field);
}

const std::vector<const SettingField*>& IndexSettingsInEffect() {
  static const auto* const fields = [] {
    auto* const found = new std::vector<const SettingField*>;
    const google::protobuf::Descriptor& type = *model::IndexSettings::descriptor();
    for (int i = 0; i < type.field_count(); ++i) {
      const model::SettingOptions::Effect effect = SettingOptionsOf(*type.field(i)).effect();
      if (effect == model::SettingOptions::REBUILD || effect == model::SettingOptions::SEARCH)
        found->push_back(type.field(i));
    }
    return found;
  }();
  return *fields;
}

void CopyIndexSettings(model::SettingOptions::Effect effect, const model::IndexSettings& from,
                       model::IndexSettings* to) {
  for (const SettingField* field : IndexSettingsInEffect()) {
    if (SettingOptionsOf(*field).effect() != effect) continue;
    SetSetting(*field, GetSetting(from, *field), to);
  }
}

Status ValidateIndexSettings(const model::IndexSettings& settings) {
  static const auto* const checker = new RangeChecker(
      *model::IndexSettings::descriptor(), Reason::kLimitExceeded,
      [](const SettingField& field) { return fmt::format("hnsw {}", GrpcPathOf(field)); });
  return checker->Check(settings);
}

Status ValidateSearchParams(const model::SearchParams& params) {
  static const auto* const checker =
      new RangeChecker(*model::SearchParams::descriptor(), Reason::kInvalidArgument,
                       [](const SettingField& field) { return field.name(); });
  return checker->Check(params);
}

Status RequireSettings(const google::protobuf::Message& settings, ClusterVersion version) {
  if (version >= kClusterVersionMax) return OkStatus();
  const google::protobuf::Descriptor& type = *settings.GetDescriptor();
  for (int i = 0; i < type.field_count(); ++i) {
    const SettingField& field = *type.field(i);
    const ClusterVersion since = SettingOptionsOf(field).since();
    if (since <= version || HasDefaultValue(settings, field)) continue;
    return RequireFeature({since, field.name()}, version);
  }
  return OkStatus();
}

}  // namespace vectron
