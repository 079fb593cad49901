#pragma once

#include <map>
#include <memory>
#include <string>

#include "backup/repository.h"
#include "cluster/worker_api.h"

namespace vectron::backup {

using Repositories = std::map<std::string, std::shared_ptr<Repository>>;  // By target.

// Lets this node's worker copy files to and from this node's targets, for a job on any node. The
// job holds the lock and writes the manifest. Thread-safe.
class WorkerTargets final : public cluster::TargetAccess {
 public:
  // `repositories` must outlive this object.
  WorkerTargets(const Repositories* repositories, int stream_count)
      : repositories_(*repositories), stream_count_(stream_count) {}

  int stream_count() const override { return stream_count_; }
  Status Copy(cluster::FileTransferRequest::Step step, const cluster::TargetRef& target,
              const ShardFile& file, const std::string& path,
              const ProgressCallback& on_progress) override;

 private:
  // Returns UNSUPPORTED unless this node has the same target.
  StatusOr<Repository*> Find(const cluster::TargetRef& target) const;

  const Repositories& repositories_;
  const int stream_count_;
};

}  // namespace vectron::backup
