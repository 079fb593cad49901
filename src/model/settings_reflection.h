#pragma once

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/cluster_version.h"
#include "vectron/model/index.pb.h"
#include "vectron/model/options.pb.h"
#include "vectron/model/search.pb.h"

// Operations on every field of IndexSettings and SearchParams, as their options declare them
// (proto/vectron/model/options.proto). Code that uses one setting calls its generated accessor.

namespace vectron {

using SettingField = google::protobuf::FieldDescriptor;
// Holds a value of any type that a setting can have, exactly.
using SettingValue = long double;

const model::SettingOptions& SettingOptionsOf(const SettingField& field);
// Returns an empty string if the field has no JSON form, because its number is 100 or more.
std::string_view JsonPathOf(const SettingField& field);
std::string_view GrpcPathOf(const SettingField& field);

// Both ends are inclusive.
struct SettingRange {
  SettingValue min;
  SettingValue max;
};
// Returns the declared range. An end that is not declared is that of the field's type.
SettingRange ValidRangeOf(const SettingField& field);
// Returns the range that JSON accepts. It is wider if the field has `qdrant_min`.
SettingRange JsonRangeOf(const SettingField& field);

SettingValue GetSetting(const google::protobuf::Message& message, const SettingField& field);
// Requires that the field's type can hold `value`.
void SetSetting(const SettingField& field, SettingValue value, google::protobuf::Message* message);
bool HasDefaultValue(const google::protobuf::Message& message, const SettingField& field);

// Returns the fields of IndexSettings whose effect is REBUILD or SEARCH.
const std::vector<const SettingField*>& IndexSettingsInEffect();
// Copies the settings that have this effect.
void CopyIndexSettings(model::SettingOptions::Effect effect, const model::IndexSettings& from,
                       model::IndexSettings* to);

// These name the first value that is out of its range or not finite. The first fails with
// LIMIT_EXCEEDED, and the second with INVALID_ARGUMENT.
Status ValidateIndexSettings(const model::IndexSettings& settings);
Status ValidateSearchParams(const model::SearchParams& params);

// Returns UNSUPPORTED if `settings` uses a field that needs a cluster version above `version`.
Status RequireSettings(const google::protobuf::Message& settings, ClusterVersion version);

}  // namespace vectron
