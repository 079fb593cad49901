#include "auth/session.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "auth/change_description.h"
#include "gateway/batch_write.h"
#include "gateway/catalog_snapshot.h"
#include "gateway/merge.h"
#include "gateway/partial_write.h"
#include "model/validation.h"

namespace vectron::auth {

using gateway::RequestOptions;

namespace {

Status ValueExistsClaimError() {
  return MakeError(Reason::kUnauthenticated, "invalid JWT: no point matches 'value_exists'");
}

// For an upsert or a vector update that has no condition, returns the number of points that it must
// change. Returns 0 for all other writes, which may legitimately skip points.
size_t RequiredChangeCount(const WriteOp& op) {
  const auto* upsert = std::get_if<UpsertPoints>(&op);
  const auto* update = std::get_if<UpdateVectors>(&op);
  const bool is_unconditional =
      upsert != nullptr ? upsert->mode == UpdateMode::kUpsert && upsert->condition.empty()
                        : update != nullptr && update->condition.empty();
  return is_unconditional ? gateway::DeduplicateIds(gateway::IdsOf(op)).size() : 0;
}

// A tenant's requests carry a tenant filter, which matches only that tenant's points. A shard
// silently skips the points of a write that do not match this filter. This function wraps `done` so
// that a write that changed fewer than `required_count` points fails with PERMISSION_DENIED.
Callback<gateway::MergedWriteResult> FailOnSkippedPoints(
    size_t required_count, Callback<gateway::MergedWriteResult> done) {
  return [required_count,
          done = std::move(done)](StatusOr<gateway::MergedWriteResult> result) mutable {
    if (!result.ok() || !result->status.ok() || result->changed_count >= required_count) {
      return done(std::move(result));
    }
    const Status denial = MakeError(
        Reason::kPermissionDenied,
        fmt::format("{} of the ids are in use by points that do not belong to this tenant",
                    required_count - result->changed_count));
    if (result->changed_count == 0) return done(denial);
    result->status =
        gateway::PartialWriteError(denial, "the other points were written", result->changed_count);
    done(std::move(result));
  };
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
      is_authenticated_(!principal_.required_point.has_value()) {
  if (principal_.permissions.tenant.has_value()) tenant_.emplace(*principal_.permissions.tenant);
  if (control_.options_.audit == nullptr) return;
  operation_ = auth_info.operation;
  peer_ = auth_info.peer;
}

void Session::FinishAuthentication(Deadline deadline, absl::AnyInvocable<void(Status)> done) {
  if (is_authenticated()) return done(OkStatus());
  // A JWT with a `value_exists` claim is valid only while some point matches the claim, so look for
  // one. Origin::kInternalRead exempts this read from the collection's request limits (strict
  // mode).
  gateway_->Scroll(
      principal_.required_point->collection,
      {.limit = 1, .filter = principal_.required_point->filter}, {},
      {.deadline = deadline, .origin = RequestOptions::Origin::kInternalRead},
      [self = shared_from_this(),
       done = std::move(done)](const StatusOr<gateway::RecordsResult>& page) mutable {
        Status status = page.status();
        if (page.ok() ? page->records.empty() : ReasonOf(status) == Reason::kCollectionNotFound) {
          status = ValueExistsClaimError();
        }
        self->is_authenticated_ = status.ok();
        self->RecordDenial("", status);
        done(std::move(status));
      });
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
  if (principal_.permissions.global >= access && !tenant_.has_value()) return OkStatus();
  return MakeError(Reason::kPermissionDenied,
                   fmt::format("the operation needs global {} access", AccessName(access)));
}

Status Session::CheckCollection(Access access, const std::string& collection,
                                const std::string& name) const {
  VECTRON_RETURN_IF_ERROR(CheckIdentity());
  if (principal_.AccessTo(collection) >= access) return OkStatus();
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
  return CheckGlobal(Access::kManage);
}

// If the collection does not exist, access is checked against the requested name, so that a denial
// does not reveal whether the collection exists.
Status Session::Guard::Admit(const std::string& name, const cluster::CollectionInfo* info) {
  VECTRON_RETURN_IF_ERROR(
      session_.CheckCollection(access_, info != nullptr ? info->config.name : name, name));
  return info != nullptr ? session_.CheckRateLimit(access_, *info) : OkStatus();
}

Status Session::CheckRateLimit(Access access, const cluster::CollectionInfo& info) {
  const model::StrictMode& mode = info.attributes.strict_mode;
  const uint64_t limit = access == Access::kRead ? mode.read_rate_limit() : mode.write_rate_limit();
  if (!mode.enabled() || limit == 0) return OkStatus();
  MutexLock lock(mutex_);
  const std::pair<CollectionId, Access> limit_key(info.id, access);
  if (std::count(counted_limits_.begin(), counted_limits_.end(), limit_key) > 0) return OkStatus();
  VECTRON_RETURN_IF_ERROR(control_.collection_rate_limiter_.Admit(
      fmt::format("{} {}", AccessName(access), info.id.value()), limit,
      fmt::format("the collection's {} rate limit", AccessName(access)),
      control_.options_.clock->Now()));
  counted_limits_.push_back(limit_key);
  return OkStatus();
}

Status Session::RequireGlobalAccess(Access access) {
  Status status = CheckGlobal(access);
  RecordDenial("", status);
  return status;
}

template <typename T>
void Session::AttachGuard(Access access, const std::string& collection, RequestOptions* options,
                          Callback<T>* done) {
  // A write by filter first reads the matching points. Authorize those reads as writes.
  const bool is_write =
      access == Access::kWrite || options->origin == RequestOptions::Origin::kFilteredWrite;
  options->guard = {shared_from_this(), is_write ? &write_guard_ : &read_guard_};
  options->client = principal_.client;
  options->is_tenant_scoped = tenant_.has_value();
  if (tenant_.has_value()) options->subrequest_gateway = this;
  *done = WithDenialAudit(collection, std::move(*done));
}

FilterRef Session::Restrict(FilterRef filter) const {
  return tenant_.has_value() ? tenant_->Restrict(std::move(filter)) : std::move(filter);
}

// Auditing ------------------------------------------------------------------

bool Session::RecordDenial(std::string_view subject, const Status& status) {
  if (!IsDenial(status)) return false;
  if (!was_denied_.exchange(true)) {
    control_.RecordDenial({principal_.name, peer_, operation_, subject}, status);
  }
  return true;
}

void Session::RecordChange(std::string_view subject, const Status& outcome) {
  if (RecordDenial(subject, outcome) || control_.options_.audit == nullptr) return;
  control_.options_.audit->RecordChange({principal_.name, peer_, operation_, subject}, outcome);
}

void Session::RecordQueued(std::string_view subject) {
  if (control_.options_.audit == nullptr) return;
  control_.options_.audit->RecordQueued({principal_.name, peer_, operation_, subject});
}

template <typename T>
Callback<T> Session::WithDenialAudit(std::string subject, Callback<T> done) {
  return [self = shared_from_this(), subject = std::move(subject),
          done = std::move(done)](StatusOr<T> result) mutable {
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
  const std::string name = settings.config.name;
  done = WithChangeAudit("create collection " + name, std::move(done));
  if (Status status = CheckCollection(Access::kManage, name, name); !status.ok())
    return done(status);
  gateway_->CreateCollection(std::move(settings), deadline, std::move(done));
}

void Session::DropCollection(std::string name, Deadline deadline, Callback<bool> done) {
  done = WithChangeAudit("drop collection " + name, std::move(done));
  if (Status status = CheckCollection(Access::kManage, name, name); !status.ok())
    return done(status);
  gateway_->DropCollection(std::move(name), deadline, std::move(done));
}

void Session::ListCollections(Deadline deadline,
                              Callback<std::vector<cluster::CollectionInfo>> done) {
  if (Status status = CheckIdentity(); !status.ok()) return done(status);
  gateway_->ListCollections(
      deadline, [self = shared_from_this(), done = std::move(done)](
                    StatusOr<std::vector<cluster::CollectionInfo>> infos) mutable {
        if (infos.ok()) {
          std::erase_if(*infos, [&self](const cluster::CollectionInfo& info) {
            return self->principal_.AccessTo(info.config.name) == Access::kNone;
          });
        }
        done(std::move(infos));
      });
}

void Session::GetCollection(std::string name, Deadline deadline,
                            Callback<gateway::CollectionInfoWithStats> done) {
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
    if (!report.ok() || !self->tenant_.has_value()) return done(std::move(report));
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
  AttachGuard(Access::kRead, name, &options, &done);
  gateway_->FindCollection(std::move(name), std::move(options), std::move(done));
}

// Writes --------------------------------------------------------------------

void Session::Write(std::string collection, WriteOp op, RequestOptions options,
                    Callback<gateway::MergedWriteResult> done) {
  AttachGuard(Access::kWrite, collection, &options, &done);
  // Deny a caller that cannot write to any collection right away. Guard::Admit would deny it too,
  // but only after the collection lookup, which may need a request to the placement driver.
  if (principal_.HighestAccess() < Access::kWrite) {
    return done(CheckCollection(Access::kWrite, collection, collection));
  }
  if (tenant_.has_value()) {
    return WriteAsTenant(std::move(collection), std::move(op), std::move(options), std::move(done));
  }
  gateway_->Write(std::move(collection), std::move(op), std::move(options), std::move(done));
}

Callback<gateway::MergedWriteResult> Session::OnWriteByFilter(
    const std::string& collection, const WriteOp& op, Callback<gateway::MergedWriteResult> done) {
  const std::string_view removal = RemovalOf(op);
  if (removal.empty() || control_.options_.audit == nullptr) return done;
  return
      [self = shared_from_this(), subject = fmt::format("{} by filter in {}", removal, collection),
       done = std::move(done)](StatusOr<gateway::MergedWriteResult> result) mutable {
        if (result.ok()) {
          self->RecordChange(fmt::format("{}: {} points", subject, result->changed_count),
                             result->status);
        } else if (ReasonOf(result.status()) == Reason::kOutcomeUnknown) {
          self->RecordChange(subject, result.status());
        }
        done(std::move(result));
      };
}

void Session::WriteAsTenant(std::string collection, WriteOp op, RequestOptions options,
                            Callback<gateway::MergedWriteResult> done) {
  const size_t required_count = RequiredChangeCount(op);
  if (Status status = tenant_->RestrictWrite(&op); !status.ok()) return done(status);
  const bool supports_condition =
      std::holds_alternative<UpsertPoints>(op) || std::holds_alternative<UpdateVectors>(op);
  // If the operation supports a condition, RestrictWrite has added the tenant filter to it. If
  // `options.expected_versions` is set, the write is one batch of a write by filter: its ids come
  // from a Scroll with the tenant filter, and the shards skip points that changed after that
  // Scroll. Any other write by id still has to be restricted to the tenant's points.
  if (!supports_condition && options.expected_versions == nullptr) {
    const std::vector<PointId> ids = gateway::IdsOf(op);
    if (!ids.empty()) {
      return WriteTenantPoints(std::move(collection), std::move(op), ids, std::move(options),
                               std::move(done));
    }
  }
  gateway_->Write(std::move(collection), std::move(op), std::move(options),
                  FailOnSkippedPoints(required_count, std::move(done)));
}

// Converts a write by id into a write by filter, so that the tenant filter applies to it. Other
// tenants' points are treated as missing: a delete ignores them, and the other operations fail.
void Session::WriteTenantPoints(std::string collection, WriteOp op, const std::vector<PointId>& ids,
                                RequestOptions options, Callback<gateway::MergedWriteResult> done) {
  if (options.write_session.session != 0) {
    return done(InvalidArgument(
        "a tenant credential can use a write session only to upsert points or update vectors"));
  }
  options.origin = RequestOptions::Origin::kFilteredWrite;
  gateway::EnsureCatalogSnapshot(gateway::CatalogSnapshot::Pin::kAfterFirstConfirmation,
                                 &options.catalog);
  auto write = [self = shared_from_this(), collection, op = std::move(op), ids, options,
                done = std::move(done)](const StatusOr<gateway::RecordsResult>& result) mutable {
    if (!result.ok()) return done(result.status());
    std::vector<PointId> found;
    for (const Record& record : result->records) found.push_back(record.id);
    std::sort(found.begin(), found.end());
    for (const PointId& id : ids) {
      if (std::holds_alternative<DeletePoints>(op)) break;
      if (!std::binary_search(found.begin(), found.end(), id)) return done(PointNotFound(id));
    }
    if (found.empty()) return done(gateway::MergedWriteResult{.token = result->token});
    gateway::RunWrite(self.get(), std::move(collection), {std::move(op), HasIdFilter(found)},
                      std::move(options), std::move(done));
  };
  Get(std::move(collection), ids, {}, std::move(options), std::move(write));
}

void Session::Embed(std::string collection, std::vector<gateway::TextSlot> slots, TextRole role,
                    RequestOptions options, Callback<gateway::EmbedResult> done) {
  const Access access = role == TextRole::kDocument ? Access::kWrite : Access::kRead;
  AttachGuard(access, collection, &options, &done);
  // See Write.
  if (principal_.HighestAccess() < access)
    return done(CheckCollection(access, collection, collection));
  gateway_->Embed(std::move(collection), std::move(slots), role, std::move(options),
                  std::move(done));
}

// Reads ---------------------------------------------------------------------

void Session::Search(std::string collection, std::vector<SearchQuery> queries, Select select,
                     RequestOptions options, Callback<gateway::SearchResult> done) {
  AttachGuard(Access::kRead, collection, &options, &done);
  for (SearchQuery& query : queries) query.filter = Restrict(std::move(query.filter));
  gateway_->Search(std::move(collection), std::move(queries), std::move(select), std::move(options),
                   std::move(done));
}

void Session::Get(std::string collection, std::vector<PointId> ids, Select select,
                  RequestOptions options, Callback<gateway::RecordsResult> done) {
  AttachGuard(Access::kRead, collection, &options, &done);
  if (!tenant_.has_value()) {
    return gateway_->Get(std::move(collection), std::move(ids), std::move(select),
                         std::move(options), std::move(done));
  }
  if (ids.size() < 2 || !select.includes_payload_or_vectors() ||
      options.origin != RequestOptions::Origin::kClient) {
    return GetTenantPoints(std::move(collection), std::move(ids), std::move(select),
                           std::move(options), std::move(done));
  }
  // First find which ids belong to the tenant, and fetch the contents of only those points. If
  // other tenants' points were fetched and dropped afterwards, they would count toward the response
  // size limit. A tenant could then request such a point together with its own points of known
  // size, and infer the length of any of its fields from whether the limit is exceeded.
  auto fetch = [self = shared_from_this(), collection, select = std::move(select), options,
                done = std::move(done)](StatusOr<gateway::RecordsResult> result) mutable {
    if (!result.ok() || result->records.empty()) return done(std::move(result));
    std::vector<PointId> found;
    for (const Record& record : result->records) found.push_back(record.id);
    options.must_offload = true;
    self->GetTenantPoints(std::move(collection), std::move(found), std::move(select),
                          std::move(options), std::move(done));
  };
  GetTenantPoints(std::move(collection), std::move(ids), {}, std::move(options), std::move(fetch));
}

void Session::GetTenantPoints(std::string collection, std::vector<PointId> ids, Select select,
                              RequestOptions options, Callback<gateway::RecordsResult> done) {
  auto drop_other_tenants = [self = shared_from_this(), select, done = std::move(done)](
                                StatusOr<gateway::RecordsResult> result) mutable {
    const Status status = result.ok()
                              ? self->tenant_->DropOtherTenantsRecords(select, &result->records)
                              : result.status();
    status.ok() ? done(std::move(result)) : done(status);
  };
  gateway_->Get(std::move(collection), std::move(ids), tenant_->WithTenantField(std::move(select)),
                std::move(options), std::move(drop_other_tenants));
}

void Session::Scroll(std::string collection, ScrollQuery query, Select select,
                     RequestOptions options, Callback<gateway::RecordsResult> done) {
  AttachGuard(Access::kRead, collection, &options, &done);
  if (tenant_.has_value() && !query.id_set.empty()) return done(IdSetAccessDenied());
  query.filter = Restrict(std::move(query.filter));
  gateway_->Scroll(std::move(collection), std::move(query), std::move(select), std::move(options),
                   std::move(done));
}

void Session::Count(std::string collection, FilterRef filter, RequestOptions options,
                    Callback<gateway::CountResult> done) {
  AttachGuard(Access::kRead, collection, &options, &done);
  gateway_->Count(std::move(collection), Restrict(std::move(filter)), std::move(options),
                  std::move(done));
}

void Session::Aggregate(std::string collection, AggregationQuery query, RequestOptions options,
                        Callback<gateway::MergedAggregationResult> done) {
  AttachGuard(Access::kRead, collection, &options, &done);
  if (tenant_.has_value() && std::holds_alternative<IdSetAggregation>(query.spec)) {
    return done(IdSetAccessDenied());
  }
  query.filter = Restrict(std::move(query.filter));
  gateway_->Aggregate(std::move(collection), std::move(query), std::move(options), std::move(done));
}

// Query, QueryGroups and QueryMatrix need not add the tenant filter. The gateway executes them as
// calls to Search, Get, Scroll, Count, Aggregate and FindCollection. For a tenant, AttachGuard
// routes those calls back through this session, which restricts them to the tenant's points.

void Session::Query(std::string collection, std::vector<gateway::QueryTree> queries, Select select,
                    RequestOptions options, Callback<gateway::SearchResult> done) {
  AttachGuard(Access::kRead, collection, &options, &done);
  gateway_->Query(std::move(collection), std::move(queries), std::move(select), std::move(options),
                  std::move(done));
}

void Session::QueryGroups(std::string collection, gateway::GroupQuery query, Select select,
                          RequestOptions options, Callback<gateway::GroupsResult> done) {
  AttachGuard(Access::kRead, collection, &options, &done);
  gateway_->QueryGroups(std::move(collection), std::move(query), std::move(select),
                        std::move(options), std::move(done));
}

void Session::QueryMatrix(std::string collection, gateway::MatrixQuery query,
                          RequestOptions options, Callback<gateway::DistanceMatrixResult> done) {
  AttachGuard(Access::kRead, collection, &options, &done);
  gateway_->QueryMatrix(std::move(collection), std::move(query), std::move(options),
                        std::move(done));
}

// Cluster administration ----------------------------------------------------

void Session::ClusterStatus(Deadline deadline, Callback<cluster::ClusterStatus> done) {
  if (Status status = RequireGlobalAccess(Access::kRead); !status.ok()) return done(status);
  gateway_->ClusterStatus(deadline, std::move(done));
}

void Session::ChangeCluster(cluster::ClusterChange change, Deadline deadline,
                            Callback<uint64_t> done) {
  const auto* index = std::get_if<cluster::SetPayloadIndex>(&change);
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
  done = WithChangeAudit(DescribeChange(change), std::move(done));
  if (Status status = CheckChange(change); !status.ok()) return done(status);
  gateway_->ChangeCluster(std::move(change), deadline, std::move(done));
}

void Session::VerifyShard(std::string collection, ShardId shard, RequestOptions options,
                          Callback<gateway::VerifyReport> done) {
  if (Status status = RequireGlobalAccess(Access::kManage); !status.ok()) return done(status);
  gateway_->VerifyShard(std::move(collection), shard, std::move(options), std::move(done));
}

void Session::CompactShard(std::string collection, ShardId shard, RequestOptions options,
                           Callback<gateway::CompactReport> done) {
  done = WithChangeAudit(fmt::format("compact shard {} of {}", shard.value(), collection),
                         std::move(done));
  if (Status status = CheckGlobal(Access::kManage); !status.ok()) return done(status);
  gateway_->CompactShard(std::move(collection), shard, std::move(options), std::move(done));
}

void Session::ListApiKeys(Deadline deadline, Callback<std::vector<ApiKey>> done) {
  if (Status status = RequireGlobalAccess(Access::kManage); !status.ok()) return done(status);
  gateway_->ListApiKeys(deadline, std::move(done));
}

StatusOr<cluster::ClusterMapPtr> Session::ClusterMapForAuth() const {
  return MakeError(Reason::kPermissionDenied, "requests cannot read the hashes of API keys");
}

}  // namespace vectron::auth
