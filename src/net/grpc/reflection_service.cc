#include "net/grpc/reflection_service.h"

#include <fmt/format.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>

#include <set>
#include <utility>

#include "grpc/reflection/v1/reflection.pb.h"
#include "net/grpc/status.h"

namespace vectron::net {
namespace {

namespace reflection = ::grpc::reflection::v1;
using google::protobuf::DescriptorPool;
using google::protobuf::FileDescriptor;
using Request = reflection::ServerReflectionRequest;
using Response = reflection::ServerReflectionResponse;

void AddWithImports(const FileDescriptor& file, std::set<const FileDescriptor*>* seen,
                    reflection::FileDescriptorResponse* out) {
  if (!seen->insert(&file).second) return;
  google::protobuf::FileDescriptorProto proto;
  file.CopyTo(&proto);
  out->add_file_descriptor_proto(proto.SerializeAsString());
  for (int i = 0; i < file.dependency_count(); ++i) AddWithImports(*file.dependency(i), seen, out);
}

void SetNotFoundError(std::string message, Response* out) {
  out->mutable_error_response()->set_error_code(static_cast<int>(absl::StatusCode::kNotFound));
  out->mutable_error_response()->set_error_message(std::move(message));
}

void SetFileResponse(const FileDescriptor* file, const std::string& name, Response* out) {
  if (file == nullptr) return SetNotFoundError(fmt::format("'{}' is not known", name), out);
  std::set<const FileDescriptor*> seen;
  AddWithImports(*file, &seen, out->mutable_file_descriptor_response());
}

}  // namespace

// Handles one reflection stream, one request at a time.
class ReflectionService::Stream final : public StreamCall<Request, Response> {
 public:
  explicit Stream(const std::vector<std::string>* services) : services_(*services) {}

  void OnBegin() override { StartRead(&request_); }

  void OnReadDone(bool ok) override {
    if (!ok) return Finish(GrpcStatus::Ok());
    Response response;
    response.set_valid_host(request_.host());
    *response.mutable_original_request() = request_;
    Respond(&response);
    StartWrite(response);
  }

  void OnWritten(bool ok) override {
    if (!ok) return Finish(GrpcStatus::Ok());
    request_.Clear();
    StartRead(&request_);
  }

 private:
  void Respond(Response* out) const {
    const DescriptorPool& pool = *DescriptorPool::generated_pool();
    switch (request_.message_request_case()) {
      case Request::kListServices:
        for (const std::string& name : services_) {
          out->mutable_list_services_response()->add_service()->set_name(name);
        }
        return;
      case Request::kFileByFilename:
        return SetFileResponse(pool.FindFileByName(request_.file_by_filename()),
                               request_.file_by_filename(), out);
      case Request::kFileContainingSymbol:
        return SetFileResponse(pool.FindFileContainingSymbol(request_.file_containing_symbol()),
                               request_.file_containing_symbol(), out);
      case Request::kAllExtensionNumbersOfType:
        // Vectron defines no extensions.
        if (pool.FindMessageTypeByName(request_.all_extension_numbers_of_type()) != nullptr) {
          out->mutable_all_extension_numbers_response()->set_base_type_name(
              request_.all_extension_numbers_of_type());
          return;
        }
        return SetNotFoundError(
            fmt::format("'{}' is not known", request_.all_extension_numbers_of_type()), out);
      case Request::kFileContainingExtension:
        return SetNotFoundError("there are no extensions", out);
      case Request::MESSAGE_REQUEST_NOT_SET:
        out->mutable_error_response()->set_error_code(
            static_cast<int>(absl::StatusCode::kInvalidArgument));
        out->mutable_error_response()->set_error_message("the reflection request is empty");
        return;
    }
  }

  const std::vector<std::string>& services_;
  Request request_;
};

ReflectionService::ReflectionService(std::vector<std::string> services)
    : Service("grpc.reflection.v1.ServerReflection"), services_(std::move(services)) {
  services_.push_back(name());
  // Older clients use only the v1alpha name. The messages are identical.
  for (const char* service : {name().c_str(), "grpc.reflection.v1alpha.ServerReflection"}) {
    AddMethodForService(service, "ServerReflectionInfo",
                        [this] { return std::make_shared<Stream>(&services_); });
  }
}

}  // namespace vectron::net
