#include "backup/object_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "backup/directory_store.h"
#include "backup/encrypted_store.h"
#include "backup/s3_store.h"
#include "base/atomic_file.h"

namespace vectron::backup {
namespace {

// Removes the parameter key_file from `url`, and returns its value.
std::optional<std::string> TakeKeyFile(std::string* url) {
  const size_t begin = std::min(url->find("?key_file="), url->find("&key_file="));
  if (begin == std::string::npos) return std::nullopt;
  const size_t value = url->find('=', begin) + 1;
  const size_t end = std::min(url->find('&', value), url->size());
  std::string path = url->substr(value, end - value);
  *url = end == url->size() ? url->substr(0, begin) : url->erase(begin + 1, end - begin);
  return path;
}

StatusOr<KeyRing> ReadKeyRing(const std::string& path) {
  // The error omits the value, which might be a key instead of a path.
  if (!path.starts_with('/')) return InvalidArgument("key_file must be an absolute path");
  const StatusOr<std::optional<std::string>> text = ReadWholeFile(path);
  if (!text.ok()) return InvalidArgument(std::string(text.status().message()));
  if (!text->has_value()) return InvalidArgument(fmt::format("key file {} does not exist", path));
  StatusOr<KeyRing> keys = ParseKeyRing(**text);
  if (!keys.ok()) return Annotate(keys.status(), "key file " + path);
  return keys;
}

StatusOr<std::unique_ptr<ObjectStore>> OpenPlainStore(Runtime* runtime, std::string_view url,
                                                      const std::string& record_path) {
  if (url.starts_with("s3://")) return OpenS3Store(runtime, url);
  constexpr std::string_view kFileScheme = "file://";
  if (url.starts_with(kFileScheme)) url.remove_prefix(kFileScheme.size());
  // A misspelled key_file must not lead to backups without encryption.
  if (url.find('=', url.find('?')) != std::string_view::npos)
    return InvalidArgument("the only parameter of a directory is key_file");
  if (url.starts_with('/'))
    return MakeDirectoryStore(runtime, std::string(url), {.record_path = record_path});
  // The error omits the URL, because it might contain credentials.
  return InvalidArgument("the URL must be an absolute path, or a file:/// or s3:// URL");
}

}  // namespace

StatusOr<std::unique_ptr<ObjectStore>> OpenObjectStore(Runtime* runtime, std::string_view url,
                                                       const std::string& record_path) {
  std::string location(url);
  const std::optional<std::string> key_file = TakeKeyFile(&location);
  VECTRON_ASSIGN_OR_RETURN(auto store, OpenPlainStore(runtime, location, record_path));
  if (!key_file.has_value()) return store;
  VECTRON_ASSIGN_OR_RETURN(KeyRing keys, ReadKeyRing(*key_file));
  return MakeEncryptedStore(std::move(store), std::move(keys));
}

Status ValidateObjectStoreUrl(std::string_view url) {
  // A store needs its runtime only when it is accessed.
  return OpenObjectStore(/*runtime=*/nullptr, url, "").status();
}

}  // namespace vectron::backup
