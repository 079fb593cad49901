#pragma once

#include <memory>
#include <string_view>

#include "backup/object_store.h"
#include "base/error.h"
#include "base/runtime.h"

namespace vectron::backup {

// Opens a store in S3 or a compatible service, without accessing the network. `url` has the form
//
//   s3://BUCKET[/PREFIX][?endpoint=URL][&region=REGION][&ca_cert=FILE]
//
// A missing parameter is read from an environment variable or, if that is unset, has a default:
//
//   endpoint  AWS_ENDPOINT_URL  Amazon S3
//   region    AWS_REGION        us-east-1
//   ca_cert   AWS_CA_BUNDLE     the system's certificates
//
// The credentials come from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, optionally,
// AWS_SESSION_TOKEN.
//
// Objects are transferred in parts, and each part is retried separately. A transfer holds one part
// in memory: 16 MiB, or 1/10,000 of the object if that is more.
//
// Returns INVALID_ARGUMENT if the URL is malformed or there are no credentials. No error contains
// credentials.
StatusOr<std::unique_ptr<ObjectStore>> OpenS3Store(Runtime* runtime, std::string_view url);

}  // namespace vectron::backup
