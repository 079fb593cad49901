#include "backup/aws/settings.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_split.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <utility>
#include <vector>

#include "base/atomic_file.h"

namespace vectron::backup::aws {
namespace {

std::string Stripped(const std::string& text) {
  return std::string(absl::StripAsciiWhitespace(text));
}

// Adds the profiles of one file. Their sections are [default] and [`section_prefix`NAME].
Status ReadProfileFile(const char* variable, const std::string& name,
                       const std::string& section_prefix,
                       std::map<std::string, Profile>* profiles) {
  std::string path = ReadEnv(variable);
  if (path.empty()) {
    path = ReadEnv("HOME") + "/.aws/" + name;
    // A service's user often has no access to its nominal home directory.
    if (access(path.c_str(), F_OK) != 0) return OkStatus();
  }
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> text, ReadWholeFile(path));
  const std::vector<std::string> lines = absl::StrSplit(text.value_or(""), '\n');
  Profile* profile = nullptr;
  size_t property_indent = std::string::npos;
  for (const std::string& line : lines) {
    const size_t indent = line.find_first_not_of(" \t\r");
    if (indent == std::string::npos || line[indent] == '#' || line[indent] == ';') continue;
    if (line[indent] == '[') {
      const std::string section = Stripped(line.substr(indent + 1, line.find(']') - indent - 1));
      profile = nullptr;
      property_indent = std::string::npos;
      if (section == "default") {
        profile = &(*profiles)[section];
      } else if (section.starts_with(section_prefix)) {
        profile = &(*profiles)[Stripped(section.substr(section_prefix.size()))];
      }
      continue;
    }
    // A line that is indented further belongs to the previous property.
    const size_t equals = line.find('=');
    if (profile == nullptr || indent > property_indent || equals == std::string::npos) continue;
    property_indent = indent;
    const size_t comment = std::min(line.find(" #", equals), line.find(" ;", equals));
    profile->properties[absl::AsciiStrToLower(Stripped(line.substr(0, equals)))] =
        Stripped(line.substr(0, comment).substr(equals + 1));
  }
  return OkStatus();
}

}  // namespace

std::string ReadEnv(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : Stripped(value);
}

std::string Profile::Get(const std::string& property) const {
  const auto found = properties.find(property);
  return found == properties.end() ? "" : found->second;
}

StatusOr<std::map<std::string, Profile>> ReadProfiles() {
  std::map<std::string, Profile> profiles;
  VECTRON_RETURN_IF_ERROR(ReadProfileFile("AWS_CONFIG_FILE", "config", "profile ", &profiles));
  VECTRON_RETURN_IF_ERROR(
      ReadProfileFile("AWS_SHARED_CREDENTIALS_FILE", "credentials", "", &profiles));
  return profiles;
}

std::string ProfileName() {
  const std::string name = ReadEnv("AWS_PROFILE");
  return name.empty() ? "default" : name;
}

std::string DefaultRegion() {
  std::string region = ReadEnv("AWS_REGION");
  if (region.empty()) region = ReadEnv("AWS_DEFAULT_REGION");
  if (region.empty()) {
    // An unreadable file is reported when credentials are needed from it.
    auto profiles = ReadProfiles();
    if (profiles.ok()) region = (*profiles)[ProfileName()].Get("region");
  }
  return region.empty() ? "us-east-1" : region;
}

std::string DomainOf(const std::string& region) {
  return region.starts_with("cn-") ? "amazonaws.com.cn" : "amazonaws.com";
}

std::string ConfiguredEndpoint(const std::string& service) {
  const std::string url = ReadEnv(("AWS_ENDPOINT_URL_" + service).c_str());
  return url.empty() ? ReadEnv("AWS_ENDPOINT_URL") : url;
}

StatusOr<std::string> NormalizeEndpoint(std::string url) {
  if (url.ends_with('/')) url.pop_back();
  const std::pair<std::string, std::string> parts = absl::StrSplit(url, absl::MaxSplits("://", 1));
  const auto is_allowed = [](char c) {
    return absl::ascii_isalnum(c) || std::string_view(".-_:[]").contains(c);
  };
  if ((parts.first != "http" && parts.first != "https") || parts.second.empty() ||
      !std::all_of(parts.second.begin(), parts.second.end(), is_allowed)) {
    return InvalidArgument("an endpoint must have the form http[s]://HOST[:PORT]");
  }
  return url;
}

}  // namespace vectron::backup::aws
