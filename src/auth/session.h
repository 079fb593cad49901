#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "auth/access_control.h"
#include "auth/principal.h"
#include "base/mutex.h"
#include "gateway/fallback_resolver.h"
#include "gateway/gateway.h"

namespace vectron::auth {

// A Gateway wrapper that enforces all authorization rules for one authenticated request. A call
// that the principal may not make fails with PERMISSION_DENIED. A call that exceeds a collection's
// rate limit fails with RATE_LIMITED. Listings omit what the principal may not see.
//
// A principal that is bound to a tenant may use only multi-tenant collections, and only that tenant
// in them. Its calls are for that tenant unless they name another.
//
// A session also holds the trace of its request.
//
// Thread-safe. Pending calls keep the session alive.
class Session final : public gateway::Gateway, public std::enable_shared_from_this<Session> {
 public:
  // Do not call this directly. Use AccessControl::Authenticate.
  Session(AccessControl* control, gateway::Gateway* gateway, Principal principal,
          const RequestAuthInfo& auth_info);

  // A JWT with a `value_exists` claim is valid only while a point that matches the claim exists.
  // For such a JWT, this method looks up the point, and all calls are denied until it is found. For
  // other credentials, it calls `done` at once.
  void FinishAuthentication(Deadline deadline, absl::AnyInvocable<void(Status)> done);
  bool is_authenticated() const { return is_authenticated_.load(); }
  ClientId client() const { return principal_.client; }
  // The tenant that the credential is bound to, if any.
  const std::optional<std::string>& tenant() const { return principal_.permissions.tenant; }
  // A tenant gets none of the server's timings. They are more precise than its own measurements,
  // and depend on the other tenants of its shards.
  bool may_see_timings() const { return !tenant().has_value(); }
  const model::TenantLimits& tenant_limits() const { return principal_.tenant_limits; }
  // Marks the request as one that inspects, exports or deletes a tenant. The tenant's rate limits
  // then apply only to its own credentials, so that it cannot lock out an administrator.
  void MarkTenantAdministration() { is_tenant_administration_ = true; }

  const gateway::RequestTrace& trace() const { return trace_; }
  // Passes the request's record to the observer. Call it just before the response is sent. Only
  // the first call has an effect. See RequestRecord::route.
  void Finish(std::string_view route, const Status& outcome);
  // See RequestObserver::SlowRequestsJson. Needs global read access.
  StatusOr<std::string> SlowRequestsJson();

  // Authorizes a cluster-wide operation that bypasses the gateway. Always fails for a tenant
  // credential. A denial is recorded in the audit log.
  Status RequireGlobalAccess(Access access);
  // Likewise for one collection, which must be given by its own name and not by an alias.
  Status RequireAccess(Access access, const std::string& collection);
  // Audits an administrative change that bypassed the gateway.
  void RecordChange(std::string_view subject, const Status& outcome);
  // Has the request's changes written to the server's log if there is no audit log. For requests
  // that make a collection appear or disappear under a name.
  void AlwaysRecordChanges() { always_records_changes_ = true; }
  // See AuditLog::RecordQueued.
  void RecordQueued(std::string_view subject);

  void CreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                        Callback<cluster::CollectionInfo> done) override;
  void DropCollection(std::string name, Deadline deadline, Callback<bool> done) override;
  void ListCollections(Deadline deadline,
                       Callback<std::vector<cluster::CollectionInfo>> done) override;
  void GetCollection(std::string name, Deadline deadline,
                     Callback<gateway::CollectionInfoWithStats> done) override;
  void FindCollection(std::string name, gateway::RequestOptions options,
                      Callback<cluster::CollectionInfo> done) override;
  void Write(std::string collection, WriteOp op, gateway::RequestOptions options,
             Callback<gateway::MergedWriteResult> done) override;
  void Fill(std::string collection, gateway::FillRequest request, gateway::RequestOptions options,
            Callback<gateway::FillResult> done) override;
  void Embed(std::string collection, std::vector<gateway::TextSlot> slots, TextRole role,
             gateway::RequestOptions options, Callback<gateway::EmbedResult> done) override;
  // Audits a write that removes points, vectors or payloads, because a filter may match them all.
  Callback<gateway::MergedWriteResult> OnWriteByFilter(
      const std::string& collection, const WriteOp& op,
      Callback<gateway::MergedWriteResult> done) override;
  void Search(std::string collection, std::vector<SearchQuery> queries, Select select,
              gateway::RequestOptions options, Callback<gateway::SearchResult> done) override;
  void Get(std::string collection, std::vector<PointId> ids, Select select,
           gateway::RequestOptions options, Callback<gateway::RecordsResult> done) override;
  void Scroll(std::string collection, ScrollQuery query, Select select,
              gateway::RequestOptions options, Callback<gateway::RecordsResult> done) override;
  void Count(std::string collection, FilterRef filter, gateway::RequestOptions options,
             Callback<gateway::CountResult> done) override;
  void Aggregate(std::string collection, AggregationQuery query, gateway::RequestOptions options,
                 Callback<gateway::MergedAggregationResult> done) override;
  void Query(std::string collection, std::vector<gateway::QueryTree> queries, Select select,
             gateway::RequestOptions options, Callback<gateway::SearchResult> done) override;
  void QueryGroups(std::string collection, gateway::GroupQuery query, Select select,
                   gateway::RequestOptions options, Callback<gateway::GroupsResult> done) override;
  void QueryMatrix(std::string collection, gateway::MatrixQuery query,
                   gateway::RequestOptions options,
                   Callback<gateway::DistanceMatrixResult> done) override;
  void ReadChanges(std::string collection, internal::FeedRead read, gateway::RequestOptions options,
                   Callback<gateway::ChangesResult> done) override;
  void ClusterStatus(Deadline deadline, Callback<cluster::ClusterStatus> done) override;
  void ChangeCluster(cluster::ClusterChange change, Deadline deadline,
                     Callback<uint64_t> done) override;
  void VerifyShard(std::string collection, ShardId shard, gateway::RequestOptions options,
                   Callback<gateway::VerifyReport> done) override;
  void CompactShard(std::string collection, ShardId shard, gateway::RequestOptions options,
                    Callback<gateway::CompactReport> done) override;
  void ListApiKeys(Deadline deadline, Callback<std::vector<ApiKey>> done) override;
  // Always denied: the cluster map contains the API key hashes, which only AccessControl may read.
  StatusOr<cluster::ClusterMapPtr> ClusterMapForAuth() const override;
  NodeId node() const override { return gateway_->node(); }

 private:
  // Checks that the principal has `access` to each collection that a call uses.
  class Guard final : public gateway::CollectionGuard {
   public:
    Guard(Session* session, Access access) : session_(*session), access_(access) {}
    Status Admit(const std::string& name, const cluster::CollectionInfo* info,
                 const Tenants& tenants) override;

   private:
    Session& session_;
    const Access access_;
  };

  // Looks for the point that a `value_exists` claim requires, among those of `tenants`.
  void FindRequiredPoint(Tenants tenants, Deadline deadline, absl::AnyInvocable<void(Status)> done);
  Status CheckIdentity() const;
  Status CheckGlobal(Access access) const;
  // Checks access to `collection`. `name` is the collection name or alias that the client sent. The
  // error mentions only `name`, so that it does not reveal the target of an alias.
  Status CheckCollection(Access access, const std::string& collection,
                         const std::string& name) const;
  Status CheckChange(const cluster::ClusterChange& change) const;
  Status CheckTenants(const std::string& name, const cluster::CollectionInfo& info,
                      const Tenants& tenants) const;
  // Counts this request once toward the read or write rate limit of each tenant and the collection.
  Status CheckRateLimits(Access access, const cluster::CollectionInfo& info,
                         const Tenants& tenants);

  // Calls the gateway's method(collection, args..., options, done). Sets the Guard through which
  // the gateway authorizes the call, supplies the principal's tenant and the trace, and wraps
  // `done` to audit a denial.
  template <typename Method, typename T, typename... Args>
  void Forward(gateway::Operation operation, Method method, std::string collection,
               gateway::RequestOptions options, Callback<T> done, Args... args);
  // Makes the call once it has chosen a tenant for each shard key with a fallback.
  template <typename Method, typename T, typename... Args>
  void ResolveAndCall(Method method, std::string collection, gateway::RequestOptions options,
                      Callback<T> done, Args... args);
  // Fails a call for which the principal lacks `access` to every collection.
  template <typename T>
  void Deny(gateway::Operation operation, Access access, const std::string& collection,
            Callback<T> done);
  // These wrap `done` so that it writes to the audit log. WithDenialAudit records only denials.
  // WithChangeAudit records every outcome.
  template <typename T>
  Callback<T> WithDenialAudit(std::string subject, Callback<T> done);
  template <typename T>
  Callback<T> WithChangeAudit(std::string subject, Callback<T> done);
  AuditLog::Event AuditEvent(std::string_view subject) const;
  // Returns whether `status` is a denial. If it is the session's first denial, also writes it to
  // the audit log. Later denials are skipped, because nested calls each report the same error.
  bool RecordDenial(std::string_view subject, const Status& status);

  // Wraps `done` so that it audits a write if that can remove any number of points.
  Callback<gateway::MergedWriteResult> WithRemovalAudit(const std::string& collection,
                                                        const WriteOp& op, bool has_filter,
                                                        Callback<gateway::MergedWriteResult> done);

  void GetCollectionReport(std::string name, Deadline deadline,
                           Callback<gateway::CollectionInfoWithStats> done);
  void CountTenantPoints(gateway::CollectionInfoWithStats report, Deadline deadline,
                         Callback<gateway::CollectionInfoWithStats> done);
  void SubmitChange(cluster::ClusterChange change, Deadline deadline, Callback<uint64_t> done);

  AccessControl& control_;
  gateway::Gateway* const gateway_;  // May be null unless RequestAuthInfo::needs_gateway was set.
  const Principal principal_;
  std::string operation_;  // Set only if there is an audit log.
  const std::string peer_;
  gateway::RequestTrace trace_;
  Guard read_guard_{this, Access::kRead};
  Guard write_guard_{this, Access::kWrite};
  gateway::FallbackResolver fallbacks_;

  std::atomic<bool> is_authenticated_;
  std::atomic<bool> always_records_changes_{false};
  std::atomic<bool> was_denied_{false};
  std::atomic<bool> is_tenant_administration_{false};
  Mutex mutex_;
  // The rate limits toward which this request has already been counted.
  std::set<std::string> counted_limits_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::auth
