#pragma once

#include <memory>
#include <string_view>

#include "backup/object_store.h"
#include "base/error.h"
#include "base/runtime.h"

namespace vectron::backup {

// Opens a store in S3 or a compatible service, without accessing the network. `url` has the form
//
//   s3://BUCKET[/PREFIX][?endpoint=URL][&region=REGION][&ca_cert=FILE][&kms_key=KEY]
//
// The first three parameters default to AWS's standard settings, and the credentials come from its
// standard chain (aws::CredentialChain). With `kms_key`, the service encrypts objects with that
// key.
//
// Objects are transferred in parts, and each part is retried separately. A transfer holds one part
// in memory: 16 MiB, or 1/10,000 of the object if that is more.
//
// Returns INVALID_ARGUMENT if the URL is malformed. No error contains credentials.
StatusOr<std::unique_ptr<ObjectStore>> OpenS3Store(Runtime* runtime, std::string_view url);

}  // namespace vectron::backup
