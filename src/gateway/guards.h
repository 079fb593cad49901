#pragma once

#include <functional>
#include <memory>

#include "gateway/data_gateway.h"

namespace vectron::gateway {

// Returns a guard that admits a collection if `guard`, which may be null, and then `check` do.
// `check` must be thread-safe.
std::shared_ptr<CollectionGuard> AddCheck(
    std::shared_ptr<CollectionGuard> guard,
    std::function<Status(const cluster::CollectionInfo&)> check);

// Keeps work of several steps from moving on to another collection that has taken the name of `id`.
// The step then fails with NameTakenError.
std::shared_ptr<CollectionGuard> OnlyCollection(CollectionId id,
                                                std::shared_ptr<CollectionGuard> guard = nullptr);

Status NameTakenError();

}  // namespace vectron::gateway
