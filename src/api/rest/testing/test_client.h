#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace vectron::api::rest {

// A blocking HTTP client for tests that sends raw bytes unmodified.
class TestClient {
 public:
  struct Response {
    int status = 0;    // 0 if the server closed without sending a complete response.
    std::string head;  // The status line and the headers.
    std::string body;

    // Returns the value of a header, or "" if it is absent.
    std::string Header(std::string_view name) const;
  };

  explicit TestClient(uint16_t port);
  ~TestClient();
  TestClient(const TestClient&) = delete;
  TestClient& operator=(const TestClient&) = delete;

  // Returns false if the server has closed the connection.
  bool Send(std::string_view bytes);
  // Shuts down the sending side of the connection.
  void ShutdownWrite();
  // Reads the next response. Pass false for `has_body` after a HEAD request.
  Response Read(bool has_body = true);
  // Waits for the first bytes of a response without consuming them. Returns false if the server
  // closed the connection.
  bool Peek();
  // Sends a request with a JSON body and returns the response.
  Response Do(std::string_view method, std::string_view target, std::string_view body = {},
              std::string_view headers = {});
  // Returns true if the server closes the connection without sending more data. Waits up to 5 s.
  bool IsClosed();

 private:
  // Reads more bytes from the socket into `buffer_`. Returns false if none could be read.
  bool Fill();

  int socket_ = -1;
  std::string buffer_;
};

// Serializes a request.
std::string MakeRequest(std::string_view method, std::string_view target, std::string_view body,
                        std::string_view headers = {});

}  // namespace vectron::api::rest
