#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "api/rest/call.h"
#include "base/clock.h"
#include "gateway/data_gateway.h"

namespace vectron::api::rest {

// Responds with the points of a scroll, however many bytes they have. It reads them in parts that
// fit the request's limits, and reads the next part while the client receives the last one. A
// response of one part is an ordinary one. Otherwise it is chunked, and an error after the first
// part closes the connection, so that the client sees an incomplete response.
//
// Its callbacks keep it alive. They never run concurrently.
class ScrollStream : public std::enable_shared_from_this<ScrollStream> {
 public:
  // Returns the bytes of one part.
  using Encode = std::function<StatusOr<std::string>(const gateway::RecordsResult& part,
                                                     bool is_first, bool is_last)>;
  struct Options {
    ScrollQuery query;                  // Its limit applies to each part.
    uint64_t point_count = UINT64_MAX;  // The limit of the whole response.
    Select select = {};
    gateway::RequestOptions request = {};  // Its deadline gives the time that each part may take.
    std::string_view content_type = {};    // A literal. The default is JSON.
    Encode encode = nullptr;
  };

  static void Start(CallPtr call, Options options, const Clock* clock);

  ScrollStream(CallPtr call, Options options, const Clock* clock);

 private:
  void ReadPart();
  Status SendPart(const gateway::RecordsResult& part);

  const CallPtr call_;
  Options options_;  // `query` and `point_count` describe the part that is still unread.
  const Duration part_timeout_;
  const Clock& clock_;
  bool has_responded_ = false;
};

}  // namespace vectron::api::rest
