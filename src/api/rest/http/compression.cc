#include "api/rest/http/compression.h"

#include <absl/strings/ascii.h>
#include <absl/strings/match.h>
#include <absl/strings/str_split.h>
#include <zlib.h>

#include <climits>
#include <memory>
#include <string>
#include <utility>

namespace vectron::api::rest {

bool AcceptsGzip(std::string_view accept_encoding) {
  const absl::string_view header(accept_encoding.data(), accept_encoding.size());
  for (const absl::string_view item : absl::StrSplit(header, ',')) {
    const std::pair<absl::string_view, absl::string_view> parts = absl::StrSplit(item, ';');
    if (!absl::EqualsIgnoreCase(absl::StripAsciiWhitespace(parts.first), "gzip")) continue;
    // A weight of zero, such as "q=0.0", disallows the encoding.
    const absl::string_view weight = absl::StripAsciiWhitespace(parts.second);
    return weight.empty() || weight.find_first_of("123456789") != absl::string_view::npos;
  }
  return false;
}

void GzipResponse(HttpResponse* response) {
  constexpr int kGzipFormat = 16;  // Added to zlib's windowBits to select the gzip format.
  constexpr int kDefaultMemoryLevel = 8;
  std::string& body = response->body;
  z_stream stream{};
  if (body.size() > UINT_MAX ||
      deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, MAX_WBITS + kGzipFormat, kDefaultMemoryLevel,
                   Z_DEFAULT_STRATEGY) != Z_OK) {
    return;
  }
  const std::unique_ptr<z_stream, int (*)(z_stream*)> cleanup(&stream, deflateEnd);
  stream.next_in = reinterpret_cast<Bytef*>(body.data());
  stream.avail_in = static_cast<uInt>(body.size());
  std::string out;
  int result = Z_OK;
  while (result == Z_OK && out.size() < body.size()) {
    char block[32 << 10];
    stream.next_out = reinterpret_cast<Bytef*>(block);
    stream.avail_out = sizeof(block);
    result = deflate(&stream, Z_FINISH);
    out.append(block, sizeof(block) - stream.avail_out);
  }
  if (result != Z_STREAM_END || out.size() >= body.size()) return;
  body.swap(out);
  response->headers.emplace_back("Content-Encoding", "gzip");
  response->headers.emplace_back("Vary", "Accept-Encoding");
}

}  // namespace vectron::api::rest
