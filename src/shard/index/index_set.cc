#include "shard/index/index_set.h"

#include <xxhash.h>

#include <algorithm>
#include <map>
#include <utility>

#include "base/logging.h"
#include "index/factory.h"

namespace vectron::shard {
namespace {

// Every write must update every index, so filters may add only this many. Filters on further fields
// read the payloads.
constexpr size_t kAutomaticMax = 64;
constexpr size_t kAutomaticPerTenantMax = 8;
constexpr int64_t kUnusedDaysMax = 14;
constexpr std::chrono::seconds kRetryDelay{5};

std::vector<IndexDefinition> DefinitionsOf(const DeclaredIndexes& declared, const Schema& schema,
                                           const KindChoices& choices = {}) {
  std::vector<IndexDefinition> definitions;
  if (declared.is_multitenant) definitions.push_back(PointsIndex());
  for (const auto& [name, index] : declared.payload) {
    const StatusOr<PayloadPath> path = PayloadPath::Parse(name);
    if (!path.ok()) continue;
    definitions.push_back(index.type == PayloadType::kText ? TextIndex(*path, index.text)
                                                           : ValuesIndex(*path));
  }
  for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
    const VectorConfig& current = schema.vector(field_number);
    const VectorConfig* const desired = FindVectorField(declared.vectors, current.name);
    if (desired == nullptr || !IsSameVectorSpace(current, *desired)) continue;
    VectorConfig settings = *desired;
    if (settings.index.kind() == model::IndexSettings::KIND_AUTO) {
      const auto choice = choices.find(field_number);
      settings.index.set_kind(choice != choices.end() ? choice->second : current.index.kind());
    }
    definitions.push_back(FieldIndex(schema, field_number, &settings));
  }
  return definitions;
}

}  // namespace

std::string KeyOfIndexes(const DeclaredIndexes& declared, const Schema& schema) {
  internal::SavedIndexes indexes;
  for (const IndexDefinition& definition : DefinitionsOf(declared, schema))
    *indexes.add_indexes()->mutable_definition() = definition;
  return indexes.SerializeAsString();
}

Status IndexSet::Open(const Schema& schema, Number end) {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<SavedIndex> manifest, context_->directory.Open(end));
  std::vector<Member> members;
  for (const SavedIndex& saved : manifest) {
    if (!IsValidDefinition(saved.definition, schema)) continue;
    members.push_back({MakeIndex(saved),
                       saved.automatic.has_value() ? Role::kAutomatic : Role::kDeclared,
                       saved.automatic.value_or(internal::AutomaticIndex())});
  }
  MutexLock lock(mutex_);
  schema_ = schema;
  for (const Member& member : members) {
    // A move to a smaller kind of index continues where it was interrupted. The settings of the
    // fastest kind name no kind.
    const model::IndexSettings::Kind kind = member.index->settings().index.kind();
    if (kind != model::IndexSettings::KIND_AUTO)
      choices_[member.index->definition().field_number()] = kind;
  }
  SetMembers(std::move(members));
  Reconcile();
  return OkStatus();
}

IndexPtr IndexSet::MakeIndex(const SavedIndex& saved) const {
  return index::MakeIndex(context_, saved);
}

IndexSet::Members IndexSet::members() const {
  MutexLock lock(mutex_);
  return members_;
}

void IndexSet::SetMembers(std::vector<Member> members) {
  std::sort(members.begin(), members.end(),
            [](const Member& a, const Member& b) { return a.index->key() < b.index->key(); });
  members_ = std::make_shared<const std::vector<Member>>(std::move(members));
}

void IndexSet::SetSchema(const Schema& schema) {
  const Members previous = members();  // Dropped indexes are destroyed after the lock is released.
  MutexLock lock(mutex_);
  const Schema before = std::exchange(schema_, schema);
  std::erase_if(choices_, [&](const auto& choice) {
    return !before.HasSameFieldAt(schema, choice.first) ||
           &index::KindOf(before.vector(choice.first)) !=
               &index::KindOf(schema.vector(choice.first));
  });
  Reconcile();
}

void IndexSet::Declare(const DeclaredIndexes& declared) {
  const Members previous = members();
  MutexLock lock(mutex_);
  if (std::exchange(declared_, declared) != declared) Reconcile();
}

VectorConfig IndexSet::SettingsOf(const Schema& schema, size_t field_number) const {
  const VectorConfig& current = schema.vector(field_number);
  MutexLock lock(mutex_);
  const VectorConfig* const desired = FindVectorField(
      declared_.has_value() ? declared_->vectors : context_->options.descriptor.vectors,
      current.name);
  return desired != nullptr && IsSameVectorSpace(current, *desired) ? *desired : current;
}

void IndexSet::Choose(size_t field_number, model::IndexSettings::Kind kind) {
  const Members previous = members();
  MutexLock lock(mutex_);
  if (std::exchange(choices_[field_number], kind) != kind) Reconcile();
}

void IndexSet::Reconcile() {
  std::map<std::string, Member> existing;
  std::map<std::string, Member> next;
  for (const Member& member : *members_) {
    existing[member.index->key()] = member;
    const bool is_unchecked = member.role == Role::kDeclared && !declared_.has_value() &&
                              IsValidDefinition(member.index->definition(), schema_);
    if (member.role == Role::kAutomatic || is_unchecked) next[member.index->key()] = member;
  }
  const auto want = [&](const IndexDefinition& definition, Role role) {
    Member& member = existing[definition.SerializeAsString()];
    if (member.index == nullptr) member.index = MakeIndex({definition});
    member.role = role;
    next[member.index->key()] = member;
  };
  if (declared_.has_value()) {
    for (const IndexDefinition& definition : DefinitionsOf(*declared_, schema_, choices_))
      want(definition, Role::kDeclared);
  }
  for (size_t field_number = 0; field_number < schema_.size(); ++field_number)
    want(FieldIndex(schema_, field_number), Role::kServing);
  std::vector<Member> members;
  for (auto& [key, member] : next) members.push_back(std::move(member));
  SetMembers(std::move(members));
}

IndexPtr IndexSet::Request(const IndexDefinition& definition, std::string_view tenant) {
  const std::string key = definition.SerializeAsString();
  internal::AutomaticIndex automatic;
  automatic.set_tenant_hash(tenant.empty() ? 0 : XXH3_64bits(tenant.data(), tenant.size()));
  automatic.set_used_on_day(Today());
  MutexLock lock(mutex_);
  size_t count = 0;
  size_t tenant_count = 0;
  for (const Member& member : *members_) {
    if (member.index->key() == key) return member.index;
    if (member.role != Role::kAutomatic) continue;
    ++count;
    tenant_count +=
        !tenant.empty() && member.automatic.tenant_hash() == automatic.tenant_hash() ? 1 : 0;
  }
  if (count >= kAutomaticMax || tenant_count >= kAutomaticPerTenantMax) return nullptr;
  // The paths of a nested condition can be too long together.
  if (!IsValidDefinition(definition, schema_)) return nullptr;
  IndexPtr index = MakeIndex({definition});
  std::vector<Member> members = *members_;
  members.push_back({index, Role::kAutomatic, automatic});
  SetMembers(std::move(members));
  return index;
}

int64_t IndexSet::Today() const {
  return std::chrono::milliseconds(context_->environment.runtime->WallTimeMs()) /
         std::chrono::days(1);
}

void IndexSet::DropUnusedIndexes() {
  const int64_t today = Today();
  const Members previous = members();
  MutexLock lock(mutex_);
  const auto is_used_anew = [&](const Member& member) {
    const int64_t day = member.automatic.used_on_day();
    return member.role == Role::kAutomatic && day != today &&
           (member.index->was_used || day > today);
  };
  const auto is_unused = [&](const Member& member) {
    return member.role == Role::kAutomatic &&
           member.automatic.used_on_day() < today - kUnusedDaysMax;
  };
  if (std::any_of(members_->begin(), members_->end(), is_used_anew) ||
      std::any_of(members_->begin(), members_->end(), is_unused)) {
    std::vector<Member> members = *members_;
    for (Member& member : members) {
      if (is_used_anew(member)) member.automatic.set_used_on_day(today);
    }
    std::erase_if(members, is_unused);
    SetMembers(std::move(members));
  }
  for (const Member& member : *members_) member.index->was_used = false;
}

void IndexSet::Replace(const IndexPtr& index, const Status& cause, const SavedIndex& saved) {
  index->is_replaced = true;
  const Status damage = index->damage();
  IndexPtr restarted = MakeIndex(saved);
  MutexLock lock(mutex_);
  std::vector<Member> members = *members_;
  const auto member = std::find_if(members.begin(), members.end(),
                                   [&](const Member& other) { return other.index == index; });
  if (member == members.end()) return;
  const Status& failure = damage.ok() ? cause : damage;
  if (!failure.ok() && failure.code() != member->failure.code()) {
    VECTRON_LOG_WARN("shard {}: {}; building {} again", context_->options.shard.value(),
                     failure.ToString(), Describe(index->definition()));
  }
  member->index = std::move(restarted);
  member->failure = damage.ok() ? cause : OkStatus();
  if (!member->failure.ok()) member->retry_at = context_->environment.runtime->Now() + kRetryDelay;
  SetMembers(std::move(members));
}

Status IndexSet::ForEach(std::vector<IndexPtr>* indexes, absl::FunctionRef<Status(Index&)> call) {
  Status first_error;
  std::erase_if(*indexes, [&](const IndexPtr& index) {
    const Status status = call(*index);
    if (status.ok()) return false;
    index->is_current = false;
    if (index->damage().ok()) first_error.Update(status);
    Replace(index, status);
    return true;
  });
  return first_error;
}

Status IndexSet::Add(std::span<const NumberedPoint> points, StoredPointReader* reader,
                     std::vector<IndexPtr>* indexes) {
  Status status;
  for (const NumberedPoint& point : points) {
    reader->Reset(&point);
    status.Update(ForEach(indexes, [&](Index& index) {
      return point.number < index.cursor ? OkStatus() : index.Add(reader);
    }));
  }
  return status;
}

Status IndexSet::EndBatch(Number end, const NumberSet* dead, const LiveNumbers& live,
                          std::vector<IndexPtr>* indexes) {
  return ForEach(indexes, [&](Index& index) {
    index.cursor = std::max(index.cursor.load(), end);
    return index.EndBatch(dead, live);
  });
}

std::vector<SavedIndex> IndexSet::Saved() const {
  std::vector<SavedIndex> indexes;
  const Members now = members();
  for (const Member& member : *now) {
    SavedIndex saved = member.index->saved();
    saved.automatic.reset();
    if (member.role == Role::kAutomatic) saved.automatic = member.automatic;
    if (saved.cursor > 1 || !saved.files.empty()) indexes.push_back(std::move(saved));
  }
  return indexes;
}

bool IndexSet::IsSaveDue() const {
  const Members now = members();
  return std::any_of(
             now->begin(), now->end(),
             [](const Member& member) { return member.index->IsSaveDue(SaveRule::kIfDue); }) ||
         !context_->directory.IsSaved(Saved());
}

uint64_t IndexSet::memory_bytes() const {
  uint64_t bytes = 0;
  const Members now = members();
  for (const Member& member : *now) bytes += member.index->Stats().memory_bytes;
  return bytes;
}

}  // namespace vectron::shard
