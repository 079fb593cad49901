#include "gateway/guards.h"

#include <string>
#include <utility>

namespace vectron::gateway {
namespace {

class CheckingGuard final : public CollectionGuard {
 public:
  CheckingGuard(std::shared_ptr<CollectionGuard> guard,
                std::function<Status(const cluster::CollectionInfo&)> check)
      : guard_(std::move(guard)), check_(std::move(check)) {}

  Status Admit(const std::string& name, const cluster::CollectionInfo* info,
               const Tenants& tenants) override {
    if (guard_ != nullptr) VECTRON_RETURN_IF_ERROR(guard_->Admit(name, info, tenants));
    return info == nullptr ? OkStatus() : check_(*info);
  }

 private:
  const std::shared_ptr<CollectionGuard> guard_;
  const std::function<Status(const cluster::CollectionInfo&)> check_;
};

}  // namespace

std::shared_ptr<CollectionGuard> AddCheck(
    std::shared_ptr<CollectionGuard> guard,
    std::function<Status(const cluster::CollectionInfo&)> check) {
  return std::make_shared<CheckingGuard>(std::move(guard), std::move(check));
}

std::shared_ptr<CollectionGuard> OnlyCollection(CollectionId id,
                                                std::shared_ptr<CollectionGuard> guard) {
  return AddCheck(std::move(guard), [id](const cluster::CollectionInfo& info) {
    return info.id == id ? OkStatus() : NameTakenError();
  });
}

Status NameTakenError() {
  return MakeError(Reason::kUnavailable,
                   "another collection has taken this name during the request");
}

}  // namespace vectron::gateway
