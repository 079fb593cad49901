#include "net/inflate.h"

#include <fmt/format.h>
#include <zlib.h>

#include <climits>
#include <memory>

namespace vectron::net {

StatusOr<std::string> Inflate(std::string_view compressed, size_t bytes_max) {
  constexpr int kDetectFormat = 32;  // Makes zlib accept both gzip and zlib headers.
  if (compressed.size() > UINT_MAX) {
    return MakeError(Reason::kRequestTooLarge, "the compressed data is 4 GiB or larger");
  }
  z_stream stream{};
  if (inflateInit2(&stream, MAX_WBITS + kDetectFormat) != Z_OK) {
    return Internal("cannot initialize zlib");
  }
  const std::unique_ptr<z_stream, int (*)(z_stream*)> cleanup(&stream, inflateEnd);
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(compressed.data()));
  stream.avail_in = static_cast<uInt>(compressed.size());
  std::string out;
  int result = Z_OK;
  while (result == Z_OK) {
    char block[32 << 10];
    stream.next_out = reinterpret_cast<Bytef*>(block);
    stream.avail_out = sizeof(block);
    result = inflate(&stream, Z_NO_FLUSH);
    const size_t block_bytes = sizeof(block) - stream.avail_out;
    if (block_bytes > bytes_max - out.size()) {
      return MakeError(
          Reason::kRequestTooLarge,
          fmt::format("the decompressed request exceeds the limit of {} bytes", bytes_max));
    }
    out.append(block, block_bytes);
  }
  if (result == Z_STREAM_END && stream.avail_in == 0) return out;
  return InvalidArgument("the compressed request is corrupt or incomplete");
}

}  // namespace vectron::net
