#pragma once

#include <memory>
#include <string>
#include <string_view>

struct evp_md_ctx_st;

namespace vectron {

// Computes a SHA-256 hash (FIPS 180-4) incrementally. Not thread-safe.
class Sha256 {
 public:
  Sha256();

  void Update(std::string_view bytes);
  // Returns 64 lowercase hex digits. Call it once.
  std::string FinishHex();

 private:
  std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)> context_;
};

std::string Sha256Hex(std::string_view bytes);
// Whether `text` has the form of a result of Sha256Hex.
bool IsSha256Hex(std::string_view text);

}  // namespace vectron
