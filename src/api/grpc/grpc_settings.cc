#include "api/grpc/grpc_settings.h"

#include <absl/strings/str_split.h>
#include <fmt/format.h>

#include <string>
#include <vector>

#include "base/check.h"
#include "model/settings_reflection.h"

namespace vectron::api {
namespace {

// Where each setting is in one message of the public API. Immutable.
class SettingPaths {
 public:
  // Requires that `type` has a field for each of the settings, and that the setting can hold all of
  // that field's values.
  SettingPaths(const google::protobuf::Descriptor& type,
               const std::vector<const SettingField*>& settings) {
    for (const SettingField* setting : settings) {
      Path& path = paths_.emplace_back(Path{.setting = setting});
      const std::vector<std::string> names = absl::StrSplit(std::string(GrpcPathOf(*setting)), '.');
      for (const std::string& name : names) {
        if (path.field != nullptr) path.parents.push_back(path.field);
        path.field =
            (path.field == nullptr ? &type : path.field->message_type())->FindFieldByName(name);
        const bool is_in_vectron_proto = path.field != nullptr;
        VECTRON_CHECK(is_in_vectron_proto);
      }
      VECTRON_CHECK(path.field->cpp_type() == setting->cpp_type() ||
                    (path.field->cpp_type() == SettingField::CPPTYPE_UINT32 &&
                     setting->cpp_type() == SettingField::CPPTYPE_UINT64));
    }
  }

  Status Merge(const google::protobuf::Message& message, google::protobuf::Message* out) const {
    for (const Path& path : paths_) {
      const google::protobuf::Message* const owner = FindOwner(message, path);
      if (owner == nullptr) continue;
      const SettingValue value = GetSetting(*owner, *path.field);
      if (const auto* type = path.setting->enum_type();
          type != nullptr && type->FindValueByNumber(static_cast<int>(value)) == nullptr) {
        return InvalidArgument(
            fmt::format("unknown {} {}", path.field->name(), static_cast<int>(value)));
      }
      SetSetting(*path.setting, value, out);
    }
    return OkStatus();
  }

  void Fill(const google::protobuf::Message& settings, google::protobuf::Message* out) const {
    for (const Path& path : paths_) {
      google::protobuf::Message* owner = out;
      for (const SettingField* parent : path.parents)
        owner = owner->GetReflection()->MutableMessage(owner, parent);
      SetSetting(*path.field, GetSetting(settings, *path.setting), owner);
    }
  }

 private:
  struct Path {
    const SettingField* setting = nullptr;
    std::vector<const SettingField*> parents = {};  // The messages around `field`, outermost first.
    const SettingField* field = nullptr;
  };

  // Returns the part of `message` that holds the path's field, or null if the field is not set.
  static const google::protobuf::Message* FindOwner(const google::protobuf::Message& message,
                                                    const Path& path) {
    const google::protobuf::Message* owner = &message;
    for (const SettingField* parent : path.parents) {
      if (!owner->GetReflection()->HasField(*owner, parent)) return nullptr;
      owner = &owner->GetReflection()->GetMessage(*owner, parent);
    }
    return owner->GetReflection()->HasField(*owner, path.field) ? owner : nullptr;
  }

  std::vector<Path> paths_;
};

std::vector<const SettingField*> AllSearchOptions() {
  std::vector<const SettingField*> fields;
  const google::protobuf::Descriptor& type = *model::SearchParams::descriptor();
  for (int i = 0; i < type.field_count(); ++i) fields.push_back(type.field(i));
  return fields;
}

template <typename Message>
const SettingPaths& IndexSettingPaths() {
  static const auto* const paths =
      new SettingPaths(*Message::descriptor(), IndexSettingsInEffect());
  return *paths;
}

}  // namespace

Status MergeSearchParams(const v1::Query& message, model::SearchParams* params) {
  static const auto* const paths = new SettingPaths(*v1::Query::descriptor(), AllSearchOptions());
  return paths->Merge(message, params);
}

Status MergeIndexSettings(const v1::HnswConfig& message, model::IndexSettings* settings) {
  return IndexSettingPaths<v1::HnswConfig>().Merge(message, settings);
}

Status MergeIndexSettings(const v1::ChangeCollectionRequest::Vector& message,
                          model::IndexSettings* settings) {
  return IndexSettingPaths<v1::ChangeCollectionRequest::Vector>().Merge(message, settings);
}

void FillIndexSettings(const model::IndexSettings& settings, v1::HnswConfig* out) {
  IndexSettingPaths<v1::HnswConfig>().Fill(settings, out);
}

}  // namespace vectron::api
