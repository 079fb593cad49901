#include "backup/object_store.h"

#include "backup/directory_store.h"
#include "backup/s3_store.h"

namespace vectron::backup {

StatusOr<std::unique_ptr<ObjectStore>> OpenObjectStore(Runtime* runtime, std::string_view url,
                                                       const std::string& record_path) {
  if (url.starts_with("s3://")) return OpenS3Store(runtime, url);
  constexpr std::string_view kFileScheme = "file://";
  if (url.starts_with(kFileScheme)) url.remove_prefix(kFileScheme.size());
  if (url.starts_with('/'))
    return MakeDirectoryStore(runtime, std::string(url), {.record_path = record_path});
  // The error omits the URL, because it might contain credentials.
  return InvalidArgument("the URL must be an absolute path, or a file:/// or s3:// URL");
}

Status ValidateObjectStoreUrl(std::string_view url) {
  // A store needs its runtime only when it is accessed.
  return OpenObjectStore(/*runtime=*/nullptr, url, "").status();
}

}  // namespace vectron::backup
