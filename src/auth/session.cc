#include "auth/session.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <map>
#include <utility>
#include <variant>

#include "auth/change_description.h"
#include "base/logging.h"
#include "base/sha256.h"
#include "gateway/tenancy.h"
#include "model/validation.h"
#include "telemetry/request_observer.h"

namespace vectron::auth {

using gateway::Operation;
using gateway::RequestOptions;

namespace {

Status ValueExistsClaimError() {
  return MakeError(Reason::kUnauthenticated, "invalid JWT: no point matches 'value_exists'");
}

// A tenant's write sessions get ids of their own, so that it can neither read the outcome of
// another's write nor make that write look like a retry.
uint64_t SessionIdOf(std::string_view tenant, uint64_t session) {
  const std::string digest = Sha256Hex(fmt::format("{} {}", session, tenant));
  std::from_chars(digest.data(), digest.data() + 2 * sizeof(session), session, 16);
  return session | 1;
}

// Describes the data that `op` removes. Returns "" if it only adds or changes data.
std::string_view RemovalOf(const WriteOp& op) {
  if (std::holds_alternative<DeletePoints>(op)) return "delete points";
  if (std::holds_alternative<DeleteVectors>(op)) return "delete vectors";
  if (std::holds_alternative<DeletePayloadKeys>(op)) return "delete payload keys";
  if (std::holds_alternative<ClearPayload>(op)) return "clear payloads";
  return std::holds_alternative<OverwritePayload>(op) ? "overwrite payloads" : "";
}

}  // namespace

Session::Session(AccessControl* control, gateway::Gateway* gateway, Principal principal,
                 const RequestAuthInfo& auth_info)
    : control_(*control),
      gateway_(gateway),
      principal_(std::move(principal)),
      peer_(auth_info.peer),
      trace_(control->options_.clock, auth_info.request_id, auth_info.traceparent),
      is_authenticated_(!principal_.required_point.has_value()) {
  if (control_.options_.audit != nullptr) operation_ = auth_info.operation;
}

void Session::FinishAuthentication(Deadline deadline, absl::AnyInvocable<void(Status)> done) {
  if (is_authenticated()) return done(OkStatus());
  FindRequiredPoint(tenant().has_value() ? Tenants{*tenant()} : Tenants(), deadline,
                    std::move(done));
}

void Session::FindRequiredPoint(Tenants tenants, Deadline deadline,
                                absl::AnyInvocable<void(Status)> done) {
  const bool has_tenant = !tenants.empty();
  gateway_->Scroll(
      principal_.required_point->collection,
      {.limit = 1, .filter = principal_.required_point->filter}, {},
      {.deadline = deadline,
       .origin = RequestOptions::Origin::kInternalRead,
       .tenants = std::move(tenants)},
      [self = shared_from_this(), has_tenant, deadline,
       done = std::move(done)](const StatusOr<gateway::RecordsResult>& page) mutable {
        Status status = page.status();
        // The collection is not multi-tenant.
        if (has_tenant && ReasonOf(status) == Reason::kInvalidArgument)
          return self->FindRequiredPoint({}, deadline, std::move(done));
        if (page.ok() ? page->records.empty() : ReasonOf(status) == Reason::kCollectionNotFound) {
          status = ValueExistsClaimError();
        }
        self->is_authenticated_ = status.ok();
        self->RecordDenial("", status);
        done(std::move(status));
      });
}

// Telemetry -----------------------------------------------------------------

void Session::Finish(std::string_view route, const Status& outcome) {
  telemetry::RequestObserver* const observer = control_.options_.observer;
  if (observer == nullptr) return;
  if (auto record = trace_.Finish(route, outcome)) observer->Observe(*std::move(record));
}

StatusOr<std::string> Session::SlowRequestsJson() {
  VECTRON_RETURN_IF_ERROR(RequireGlobalAccess(Access::kRead));
  const telemetry::RequestObserver* const observer = control_.options_.observer;
  if (observer == nullptr) return MakeError(Reason::kUnsupported, "requests are not observed");
  return observer->SlowRequestsJson();
}

// Authorization -------------------------------------------------------------

Status Session::CheckIdentity() const {
  if (principal_.is_anonymous && control_.requires_credentials()) {
    return MakeError(Reason::kUnauthenticated, "the request needs an API key");
  }
  return is_authenticated() ? OkStatus() : ValueExistsClaimError();
}

Status Session::CheckGlobal(Access access) const {
  VECTRON_RETURN_IF_ERROR(CheckIdentity());
  if (principal_.permissions.global >= access && !tenant().has_value()) return OkStatus();
  return MakeError(Reason::kPermissionDenied,
                   fmt::format("the operation needs global {} access", AccessName(access)));
}

Status Session::CheckCollection(Access access, const std::string& collection,
                                const std::string& name) const {
  VECTRON_RETURN_IF_ERROR(CheckIdentity());
  if (principal_.permissions.AccessTo(collection) >= access) return OkStatus();
  return MakeError(
      Reason::kPermissionDenied,
      fmt::format("the operation needs {} access to collection '{}'", AccessName(access), name));
}

Status Session::CheckChange(const cluster::ClusterChange& change) const {
  const auto check_manage = [this](const std::string& name) {
    return CheckCollection(Access::kManage, name, name);
  };
  if (const auto* index = std::get_if<cluster::SetPayloadIndex>(&change)) {
    const bool is_granted =
        is_authenticated() && principal_.index_admin_collections.contains(index->collection);
    return is_granted ? OkStatus() : check_manage(index->collection);
  }
  if (const auto* settings = std::get_if<cluster::ChangeSettings>(&change)) {
    VECTRON_RETURN_IF_ERROR(check_manage(settings->from.config.name));
    return check_manage(settings->to.config.name);
  }
  // Whoever may drop a collection may also erase it.
  const auto* const request = std::get_if<v1::ChangeClusterRequest>(&change);
  if (request != nullptr && request->has_purge_collection())
    return check_manage(request->purge_collection().collection());
  return CheckGlobal(Access::kManage);
}

// If the collection does not exist, access is checked against the requested name, so that a denial
// does not reveal whether the collection exists.
Status Session::Guard::Admit(const std::string& name, const cluster::CollectionInfo* info,
                             const Tenants& tenants) {
  VECTRON_RETURN_IF_ERROR(
      session_.CheckCollection(access_, info != nullptr ? info->config.name : name, name));
  if (info == nullptr) return OkStatus();
  VECTRON_RETURN_IF_ERROR(session_.CheckTenants(name, *info, tenants));
  session_.trace_.SetCollection(info->config.name, tenants);
  return session_.CheckRateLimits(access_, *info, tenants);
}

Status Session::CheckTenants(const std::string& name, const cluster::CollectionInfo& info,
                             const Tenants& tenants) const {
  if (!tenant().has_value()) {
    if (!info.config.is_multitenant || !principal_.unknown_claim.has_value()) return OkStatus();
    return MakeError(Reason::kPermissionDenied,
                     fmt::format("the token's unknown claim '{}' may be meant to name a tenant of "
                                 "collection '{}'; add the claim 'tenant', or remove the other",
                                 *principal_.unknown_claim, name));
  }
  if (!info.config.is_multitenant) {
    return MakeError(
        Reason::kPermissionDenied,
        fmt::format("the credential is bound to a tenant, but collection '{}' is not multi-tenant",
                    name));
  }
  if (tenants.size() == 1 && tenants.front() == *tenant()) return OkStatus();
  return MakeError(Reason::kPermissionDenied,
                   fmt::format("the credential is only for tenant '{}'", *tenant()));
}

Status Session::CheckRateLimits(Access access, const cluster::CollectionInfo& info,
                                const Tenants& tenants) {
  const auto count = [&](const auto& limits, std::string_view name) -> Status {
    const uint64_t limit =
        access == Access::kRead ? limits.read_rate_limit() : limits.write_rate_limit();
    if (limit == 0) return OkStatus();
    std::string bucket = fmt::format("{} {} {}", AccessName(access), info.id.value(), name);
    MutexLock lock(mutex_);
    if (counted_limits_.contains(bucket)) return OkStatus();
    const std::string limit_name =
        name.empty() ? fmt::format("the collection's {} rate limit", AccessName(access))
                     : fmt::format("the {} rate limit of tenant '{}'", AccessName(access), name);
    VECTRON_RETURN_IF_ERROR(control_.collection_rate_limiter_.Admit(
        bucket, limit, limit_name, control_.options_.clock->Now()));
    counted_limits_.insert(std::move(bucket));
    return OkStatus();
  };
  // A request that its tenant's limit rejects must not use up the limit that all tenants share.
  Status first_rejection;
  Tenants rejected;
  for (const std::string& name : tenants) {
    if (is_tenant_administration_ && !tenant().has_value()) break;
    const Status status =
        count(gateway::EffectiveLimits(info, name, &principal_.tenant_limits), name);
    if (status.ok()) continue;
    first_rejection.Update(status);
    rejected.push_back(name);
    if (access == Access::kRead) break;  // Only a write can continue for the other tenants.
  }
  if (!rejected.empty()) {
    ErrorDetails details = DetailsOf(first_rejection);
    for (auto& detail : DetailsOf(TenantRejection(first_rejection, rejected)))
      details.push_back(std::move(detail));
    return MakeError(Reason::kRateLimited, std::string(first_rejection.message()), details);
  }
  const model::StrictMode& mode = info.attributes.strict_mode;
  return mode.enabled() ? count(mode, "") : OkStatus();
}

Status Session::RequireGlobalAccess(Access access) {
  Status status = CheckGlobal(access);
  RecordDenial("", status);
  return status;
}

Status Session::RequireAccess(Access access, const std::string& collection) {
  Status status = CheckCollection(access, collection, collection);
  RecordDenial(collection, status);
  return status;
}

template <typename Method, typename T, typename... Args>
void Session::Forward(Operation operation, Method method, std::string collection,
                      RequestOptions options, Callback<T> done, Args... args) {
  // A write by filter first reads the matching points. Authorize those reads as writes.
  const bool is_write =
      operation == Operation::kWrite || options.origin == RequestOptions::Origin::kFilteredWrite;
  trace_.OnCall(is_write ? Operation::kWrite : operation);
  options.trace = {shared_from_this(), &trace_};
  options.guard = {shared_from_this(), is_write ? &write_guard_ : &read_guard_};
  options.client = principal_.client;
  options.tenant_limits = &principal_.tenant_limits;
  if (tenant().has_value() && options.tenants.empty()) options.tenants = {*tenant()};
  done = WithDenialAudit(collection, std::move(done));
  ResolveAndCall(method, std::move(collection), std::move(options), std::move(done),
                 std::move(args)...);
}

template <typename Method, typename T, typename... Args>
void Session::ResolveAndCall(Method method, std::string collection, RequestOptions options,
                             Callback<T> done, Args... args) {
  const auto choice = fallbacks_.Substitute(&options, &args...);
  if (!choice.has_value()) {
    return (gateway_->*method)(std::move(collection), std::move(args)..., std::move(options),
                               std::move(done));
  }
  auto resume = [self = shared_from_this(), method, collection, options, done = std::move(done),
                 ... args = std::move(args)](const Status& status) mutable {
    if (!status.ok()) return done(status);
    self->ResolveAndCall(method, std::move(collection), std::move(options), std::move(done),
                         std::move(args)...);
  };
  fallbacks_.Decide(gateway_, std::move(collection), *choice, std::move(options),
                    std::move(resume));
}

template <typename T>
void Session::Deny(Operation operation, Access access, const std::string& collection,
                   Callback<T> done) {
  trace_.OnCall(operation);
  WithDenialAudit(collection, std::move(done))(CheckCollection(access, collection, collection));
}

// Auditing ------------------------------------------------------------------

AuditLog::Event Session::AuditEvent(std::string_view subject) const {
  return {principal_.name, peer_, operation_, subject, trace_.id()};
}

bool Session::RecordDenial(std::string_view subject, const Status& status) {
  if (!IsDenial(status)) return false;
  if (!was_denied_.exchange(true)) {
    control_.RecordDenial(AuditEvent(subject), status);
  }
  return true;
}

void Session::RecordChange(std::string_view subject, const Status& outcome) {
  if (RecordDenial(subject, outcome)) return;
  if (AuditLog* const audit = control_.options_.audit)
    return audit->RecordChange(AuditEvent(subject), outcome);
  if (!always_records_changes_ || !(outcome.ok() || IsOutcomeUnknown(outcome))) return;
  VECTRON_LOG_INFO("{}: {}, at the request of {} at {}", subject,
                   outcome.ok() ? "done" : "the outcome is unknown",
                   principal_.is_anonymous ? "a client" : principal_.name, peer_);
}

void Session::RecordQueued(std::string_view subject) {
  if (control_.options_.audit == nullptr) return;
  control_.options_.audit->RecordQueued(AuditEvent(subject));
}

template <typename T>
Callback<T> Session::WithDenialAudit(std::string subject, Callback<T> done) {
  return [self = shared_from_this(), subject = std::move(subject),
          done = std::move(done)](StatusOr<T> result) mutable {
    if constexpr (requires { result->explanations; }) {
      self->trace_.EndStage("merge");
      if (result.ok() && !self->may_see_timings()) {
        for (auto& explanation : result->explanations) explanation.search.phases_us.clear();
      }
    }
    self->RecordDenial(subject, result.status());
    if constexpr (requires { result->status; }) {
      if (result.ok()) self->RecordDenial(subject, result->status);
    }
    done(std::move(result));
  };
}

template <typename T>
Callback<T> Session::WithChangeAudit(std::string subject, Callback<T> done) {
  return [self = shared_from_this(), subject = std::move(subject),
          done = std::move(done)](StatusOr<T> result) mutable {
    self->RecordChange(subject, result.status());
    done(std::move(result));
  };
}

// Collections ---------------------------------------------------------------

void Session::CreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                               Callback<cluster::CollectionInfo> done) {
  trace_.OnCall(Operation::kCreateCollection);
  const std::string name = settings.config.name;
  done = WithChangeAudit("create collection " + name, std::move(done));
  if (Status status = CheckCollection(Access::kManage, name, name); !status.ok())
    return done(status);
  gateway_->CreateCollection(std::move(settings), deadline, std::move(done));
}

void Session::DropCollection(std::string name, Deadline deadline, Callback<bool> done) {
  trace_.OnCall(Operation::kDropCollection);
  AlwaysRecordChanges();
  done = WithChangeAudit("drop collection " + name, std::move(done));
  if (Status status = CheckCollection(Access::kManage, name, name); !status.ok())
    return done(status);
  gateway_->DropCollection(std::move(name), deadline, std::move(done));
}

void Session::ListCollections(Deadline deadline,
                              Callback<std::vector<cluster::CollectionInfo>> done) {
  trace_.OnCall(Operation::kListCollections);
  if (Status status = CheckIdentity(); !status.ok()) return done(status);
  gateway_->ListCollections(
      deadline, [self = shared_from_this(), done = std::move(done)](
                    StatusOr<std::vector<cluster::CollectionInfo>> infos) mutable {
        if (infos.ok()) {
          std::erase_if(*infos, [&self](const cluster::CollectionInfo& info) {
            return self->principal_.permissions.AccessTo(info.config.name) == Access::kNone ||
                   (self->tenant().has_value() && !info.config.is_multitenant);
          });
        }
        done(std::move(infos));
      });
}

void Session::GetCollection(std::string name, Deadline deadline,
                            Callback<gateway::CollectionInfoWithStats> done) {
  trace_.OnCall(Operation::kGetCollection);
  if (CheckCollection(Access::kRead, name, name).ok()) {
    return GetCollectionReport(std::move(name), deadline, std::move(done));
  }
  // The name may be an alias of a collection that the caller may read. FindCollection resolves the
  // name and checks access before statistics are requested, so that an unauthorized caller can
  // neither put load on all shards nor see their errors.
  FindCollection(name, {.deadline = deadline},
                 [self = shared_from_this(), name, deadline,
                  done = std::move(done)](const StatusOr<cluster::CollectionInfo>& info) mutable {
                   if (!info.ok()) return done(info.status());
                   self->GetCollectionReport(std::move(name), deadline, std::move(done));
                 });
}

void Session::GetCollectionReport(std::string name, Deadline deadline,
                                  Callback<gateway::CollectionInfoWithStats> done) {
  auto authorize = [self = shared_from_this(), name, deadline,
                    done = WithDenialAudit(name, std::move(done))](
                       StatusOr<gateway::CollectionInfoWithStats> report) mutable {
    if (report.ok() || ReasonOf(report.status()) == Reason::kCollectionNotFound) {
      const Status status =
          self->CheckCollection(Access::kRead, report.ok() ? report->info.config.name : name, name);
      if (!status.ok()) return done(status);
    }
    if (!report.ok() || !self->tenant().has_value()) return done(std::move(report));
    self->CountTenantPoints(*std::move(report), deadline, std::move(done));
  };
  gateway_->GetCollection(std::move(name), deadline, std::move(authorize));
}

// Replaces the statistics, which cover all tenants, with this tenant's point count.
void Session::CountTenantPoints(gateway::CollectionInfoWithStats report, Deadline deadline,
                                Callback<gateway::CollectionInfoWithStats> done) {
  std::string name = report.info.config.name;
  RequestOptions options{.deadline = deadline,
                         .origin = RequestOptions::Origin::kInternalRead,
                         .catalog = report.catalog};
  Count(std::move(name), {}, std::move(options),
        [report = std::move(report),
         done = std::move(done)](const StatusOr<gateway::CountResult>& count_result) mutable {
          if (!count_result.ok()) return done(count_result.status());
          report.stats = {.point_count = count_result->count};
          done(std::move(report));
        });
}

void Session::FindCollection(std::string name, RequestOptions options,
                             Callback<cluster::CollectionInfo> done) {
  Forward(Operation::kFindCollection, &Gateway::FindCollection, std::move(name), std::move(options),
          std::move(done));
}

// Writes --------------------------------------------------------------------

void Session::Write(std::string collection, WriteOp op, RequestOptions options,
                    Callback<gateway::MergedWriteResult> done) {
  // Deny a caller that cannot write to any collection right away. Guard::Admit would deny it too,
  // but only after the collection lookup, which may need a request to the placement driver.
  if (principal_.HighestAccess() < Access::kWrite) {
    return Deny(Operation::kWrite, Access::kWrite, collection, std::move(done));
  }
  // Otherwise a tenant could undo the deletion of its key.
  auto* const marker = std::get_if<ChangeIdSet>(&op);
  if (options.origin == RequestOptions::Origin::kKeyChange && tenant().has_value() &&
      marker != nullptr && KeyStateOfMarker(marker->name) != KeyState::kDeleted) {
    marker->kind = ChangeIdSet::Kind::kAdd;
  }
  if (std::holds_alternative<DeleteTenant>(op) ||
      options.origin == RequestOptions::Origin::kKeyChange) {
    MarkTenantAdministration();
  }
  uint64_t& session = options.write_session.session;
  if (tenant().has_value() && session != 0) session = SessionIdOf(*tenant(), session);
  done = WithRemovalAudit(collection, op, /*has_filter=*/false, std::move(done));
  Forward(Operation::kWrite, &Gateway::Write, std::move(collection), std::move(options),
          std::move(done), std::move(op));
}

Callback<gateway::MergedWriteResult> Session::OnWriteByFilter(
    const std::string& collection, const WriteOp& op, Callback<gateway::MergedWriteResult> done) {
  return WithRemovalAudit(collection, op, /*has_filter=*/true, std::move(done));
}

Callback<gateway::MergedWriteResult> Session::WithRemovalAudit(
    const std::string& collection, const WriteOp& op, bool has_filter,
    Callback<gateway::MergedWriteResult> done) {
  if (control_.options_.audit == nullptr) return done;
  std::map<size_t, std::string> subjects;  // By step.
  const auto add = [&](size_t step, const WriteOp& removal) {
    if (!RemovalOf(removal).empty())
      subjects[step] = fmt::format("{} by filter in {}", RemovalOf(removal), collection);
  };
  if (has_filter) add(0, op);
  if (const auto* deletion = std::get_if<DeleteTenant>(&op))
    subjects[0] = fmt::format("delete tenant {} in {}", deletion->tenant, collection);
  if (const auto* batch = std::get_if<AtomicBatch>(&op)) {
    for (size_t i = 0; i < batch->steps.size(); ++i) {
      if (!batch->steps[i].filter.empty()) add(i, batch->steps[i].op);
    }
  }
  if (subjects.empty()) return done;
  return [self = shared_from_this(), subjects = std::move(subjects),
          done = std::move(done)](StatusOr<gateway::MergedWriteResult> result) mutable {
    const Status& status = result.ok() ? result->status : result.status();
    for (const auto& [step, subject] : subjects) {
      if (result.ok() && (status.ok() || result->changed_count > 0)) {
        const uint64_t count =
            result->step_counts.empty() ? result->changed_count : result->step_counts[step];
        self->RecordChange(fmt::format("{}: {} points", subject, count), status);
      } else if (ReasonOf(status) == Reason::kOutcomeUnknown) {
        self->RecordChange(subject, status);
      }
    }
    done(std::move(result));
  };
}

void Session::Embed(std::string collection, std::vector<gateway::TextSlot> slots, TextRole role,
                    RequestOptions options, Callback<gateway::EmbedResult> done) {
  const Access access = role == TextRole::kDocument ? Access::kWrite : Access::kRead;
  const Operation operation = access == Access::kWrite ? Operation::kWrite : Operation::kQuery;
  // See Write.
  if (principal_.HighestAccess() < access)
    return Deny(operation, access, collection, std::move(done));
  Forward(operation, &Gateway::Embed, std::move(collection), std::move(options), std::move(done),
          std::move(slots), role);
}

void Session::Fill(std::string collection, gateway::FillRequest request, RequestOptions options,
                   Callback<gateway::FillResult> done) {
  Forward(Operation::kWrite, &Gateway::Fill, std::move(collection), std::move(options),
          std::move(done), std::move(request));
}

// Reads ---------------------------------------------------------------------

void Session::Search(std::string collection, std::vector<SearchQuery> queries, Select select,
                     RequestOptions options, Callback<gateway::SearchResult> done) {
  Forward(Operation::kSearch, &Gateway::Search, std::move(collection), std::move(options),
          std::move(done), std::move(queries), std::move(select));
}

void Session::Get(std::string collection, std::vector<PointId> ids, Select select,
                  RequestOptions options, Callback<gateway::RecordsResult> done) {
  Forward(Operation::kGet, &Gateway::Get, std::move(collection), std::move(options),
          std::move(done), std::move(ids), std::move(select));
}

void Session::Scroll(std::string collection, ScrollQuery query, Select select,
                     RequestOptions options, Callback<gateway::RecordsResult> done) {
  Forward(Operation::kScroll, &Gateway::Scroll, std::move(collection), std::move(options),
          std::move(done), std::move(query), std::move(select));
}

void Session::Count(std::string collection, FilterRef filter, RequestOptions options,
                    Callback<gateway::CountResult> done) {
  Forward(Operation::kCount, &Gateway::Count, std::move(collection), std::move(options),
          std::move(done), std::move(filter));
}

void Session::Aggregate(std::string collection, AggregationQuery query, RequestOptions options,
                        Callback<gateway::MergedAggregationResult> done) {
  Forward(Operation::kAggregate, &Gateway::Aggregate, std::move(collection), std::move(options),
          std::move(done), std::move(query));
}

void Session::Query(std::string collection, std::vector<gateway::QueryTree> queries, Select select,
                    RequestOptions options, Callback<gateway::SearchResult> done) {
  Forward(Operation::kQuery, &Gateway::Query, std::move(collection), std::move(options),
          std::move(done), std::move(queries), std::move(select));
}

void Session::QueryGroups(std::string collection, gateway::GroupQuery query, Select select,
                          RequestOptions options, Callback<gateway::GroupsResult> done) {
  Forward(Operation::kQuery, &Gateway::QueryGroups, std::move(collection), std::move(options),
          std::move(done), std::move(query), std::move(select));
}

void Session::QueryMatrix(std::string collection, gateway::MatrixQuery query,
                          RequestOptions options, Callback<gateway::DistanceMatrixResult> done) {
  Forward(Operation::kQuery, &Gateway::QueryMatrix, std::move(collection), std::move(options),
          std::move(done), std::move(query));
}

void Session::ReadChanges(std::string collection, internal::FeedRead read, RequestOptions options,
                          Callback<gateway::ChangesResult> done) {
  Forward(Operation::kReadChanges, &Gateway::ReadChanges, std::move(collection), std::move(options),
          std::move(done), std::move(read));
}

// Cluster administration ----------------------------------------------------

void Session::ClusterStatus(Deadline deadline, Callback<cluster::ClusterStatus> done) {
  trace_.OnCall(Operation::kClusterStatus);
  if (Status status = RequireGlobalAccess(Access::kRead); !status.ok()) return done(status);
  gateway_->ClusterStatus(deadline, std::move(done));
}

void Session::ChangeCluster(cluster::ClusterChange change, Deadline deadline,
                            Callback<uint64_t> done) {
  const auto* index = std::get_if<cluster::SetPayloadIndex>(&change);
  trace_.OnCall(index != nullptr ? Operation::kSetPayloadIndex : Operation::kChangeCluster);
  if (index == nullptr || CheckGlobal(Access::kManage).ok()) {
    return SubmitChange(std::move(change), deadline, std::move(done));
  }
  // SetPayloadIndex is the only change that accepts an alias. Resolve it before authorizing.
  FindCollection(index->collection, {.deadline = deadline},
                 [self = shared_from_this(), index = *index, deadline,
                  done = std::move(done)](const StatusOr<cluster::CollectionInfo>& info) mutable {
                   if (!info.ok()) return done(info.status());
                   index.collection = info->config.name;
                   self->SubmitChange(std::move(index), deadline, std::move(done));
                 });
}

void Session::SubmitChange(cluster::ClusterChange change, Deadline deadline,
                           Callback<uint64_t> done) {
  const auto* const request = std::get_if<v1::ChangeClusterRequest>(&change);
  if (request != nullptr ? request->has_rename_collection() || request->has_undelete_collection() ||
                               request->has_purge_collection()
                         : std::holds_alternative<cluster::ForceDropCollection>(change)) {
    AlwaysRecordChanges();
  }
  done = WithChangeAudit(DescribeChange(change), std::move(done));
  if (Status status = CheckChange(change); !status.ok()) return done(status);
  gateway_->ChangeCluster(std::move(change), deadline, std::move(done));
}

void Session::VerifyShard(std::string collection, ShardId shard, RequestOptions options,
                          Callback<gateway::VerifyReport> done) {
  trace_.OnCall(Operation::kVerifyShard);
  if (Status status = RequireGlobalAccess(Access::kManage); !status.ok()) return done(status);
  gateway_->VerifyShard(std::move(collection), shard, std::move(options), std::move(done));
}

void Session::CompactShard(std::string collection, ShardId shard, RequestOptions options,
                           Callback<gateway::CompactReport> done) {
  trace_.OnCall(Operation::kCompactShard);
  done = WithChangeAudit(fmt::format("compact shard {} of {}", shard.value(), collection),
                         std::move(done));
  if (Status status = CheckGlobal(Access::kManage); !status.ok()) return done(status);
  gateway_->CompactShard(std::move(collection), shard, std::move(options), std::move(done));
}

void Session::ListApiKeys(Deadline deadline, Callback<std::vector<ApiKey>> done) {
  trace_.OnCall(Operation::kListApiKeys);
  if (Status status = RequireGlobalAccess(Access::kManage); !status.ok()) return done(status);
  gateway_->ListApiKeys(deadline, std::move(done));
}

StatusOr<cluster::ClusterMapPtr> Session::ClusterMapForAuth() const {
  return MakeError(Reason::kPermissionDenied, "requests cannot read the hashes of API keys");
}

}  // namespace vectron::auth
