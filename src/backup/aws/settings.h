#pragma once

#include <map>
#include <string>

#include "base/error.h"

// The standard settings of AWS's tools: environment variables, and the shared profile files.

namespace vectron::backup::aws {

// Returns the environment variable, or "" if it is unset. Strips whitespace, because secrets that
// come from files often end with a newline.
std::string ReadEnv(const char* name);

struct Profile {
  // Returns "" if the profile lacks the property.
  std::string Get(const std::string& property) const;

  std::map<std::string, std::string> properties;
};

// Returns the profiles in ~/.aws/config and ~/.aws/credentials, or in the files that
// AWS_CONFIG_FILE and AWS_SHARED_CREDENTIALS_FILE name. A file may be missing.
StatusOr<std::map<std::string, Profile>> ReadProfiles();
// Returns the name of the profile to use.
std::string ProfileName();

// Returns the region from the environment or the profile, or else us-east-1.
std::string DefaultRegion();
// Returns the DNS suffix of the region's services, such as "amazonaws.com".
std::string DomainOf(const std::string& region);
// Returns the URL in AWS_ENDPOINT_URL_<service> or AWS_ENDPOINT_URL, or "".
std::string ConfiguredEndpoint(const std::string& service);
// Returns `url` without a trailing slash, or INVALID_ARGUMENT unless it is http[s]://HOST[:PORT].
StatusOr<std::string> NormalizeEndpoint(std::string url);

}  // namespace vectron::backup::aws
