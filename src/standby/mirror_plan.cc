#include "standby/mirror_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "cluster/catalog_proto.h"
#include "model/derived_vectors.h"

namespace vectron::standby {
namespace {

using cluster::CollectionInfo;

template <typename List, typename Value>
bool Has(const List& list, const Value& value) {
  return std::ranges::contains(list, value);
}

const model::Origin& OriginOf(const CollectionInfo& info) {
  return info.attributes.policies.origin();
}

model::Origin MakeOrigin(const RemoteCatalog& remote, const CollectionInfo& source) {
  model::Origin origin;
  origin.set_cluster_id(remote.cluster_id);
  origin.set_collection_id(source.id.value());
  origin.set_is_followed(true);
  for (const VectorConfig& field : source.config.vectors)
    (*origin.mutable_field_versions())[field.name] = field.added_version;
  for (const cluster::ShardInfo& shard : source.shards) origin.add_shard_starts(shard.range.first);
  return origin;
}

std::vector<std::string> NamesOf(const CollectionInfo& info) {
  std::vector<std::string> names = info.aliases;
  names.push_back(info.config.name);
  return names;
}

bool ShareName(const CollectionInfo& a, const CollectionInfo& b) {
  const std::vector<std::string> names = NamesOf(b);
  return Has(names, a.config.name) ||
         std::find_first_of(a.aliases.begin(), a.aliases.end(), names.begin(), names.end()) !=
             a.aliases.end();
}

// Whether `mirror` can get the source's vector fields and keep its vectors. It cannot if it has
// missed steps, such as the removal of a field whose name was then used again.
bool CanTakeFieldsOf(const CollectionInfo& mirror, const CollectionInfo& source) {
  const auto& versions = OriginOf(mirror).field_versions();
  for (const VectorConfig& field : source.config.vectors) {
    if (const VectorConfig* const old = FindPredecessor(mirror.config.vectors, field)) {
      const auto version = versions.find(old->name);
      if (version == versions.end() || version->second != field.added_version) return false;
    } else if (FindVectorField(mirror.config.vectors, field.name) != nullptr ||
               std::any_of(versions.begin(), versions.end(), [&](const auto& known) {
                 return known.second >= field.added_version;
               })) {
      return false;
    }
  }
  return true;
}

// Makes one MirrorPlan.
class Planner {
 public:
  Planner(const cluster::ClusterMap& map, const RemoteCatalog& primary, const FeedResults& results)
      : map_(map), standby_(map.standby.message), primary_(primary), results_(results) {}

  MirrorPlan Run() {
    FindCopies();
    for (const CollectionInfo& source : primary_.collections) Classify(source);
    // A mirror that the primary has replaced keeps serving until its successor is ready.
    for (const CollectionInfo* mirror : unused_) {
      const auto succeeds = [&](const CollectionInfo* source) {
        return ShareName(*mirror, *source);
      };
      if (std::none_of(awaited_.begin(), awaited_.end(), succeeds)) drops_.push_back(mirror);
    }
    if (drops_.empty()) PublishOneCopy();
    if (!drops_.empty()) plan_.change.drop = drops_.front()->config.name;
    FindTakenNames();
    for (const Update& update : updates_) AddUpdate(update);
    // A command drops one collection, and the others may still have names that are needed.
    if (drops_.size() > 1) plan_.change.collections.clear();
    return std::move(plan_);
  }

 private:
  // The local collections that mirror one remote collection.
  struct Copies {
    const CollectionInfo* serving = nullptr;
    const CollectionInfo* staging = nullptr;
    const CollectionInfo* dropped = nullptr;
  };
  struct Update {
    MirrorFeed feed;
    bool is_visible = false;  // It gets the source's name and aliases.
  };

  void FindCopies() {
    for (const CollectionInfo& source : primary_.collections) copies_[source.id.value()];
    const auto copies_of = [&](const CollectionInfo& mirror) {
      const auto found = copies_.find(OriginOf(mirror).collection_id());
      const bool has_source =
          found != copies_.end() && OriginOf(mirror).cluster_id() == primary_.cluster_id;
      return has_source ? &found->second : nullptr;
    };
    std::map<CollectionId, const CollectionInfo*> mirrors;
    for (const auto& [name, info] : map_.collections) {
      if (info.is_mirror()) mirrors[info.id] = &info;
    }
    for (const auto& [id, mirror] : mirrors) {
      Copies* const copies = copies_of(*mirror);
      const bool is_staging = IsStagingName(mirror->config.name);
      const auto kind = is_staging ? &Copies::staging : &Copies::serving;
      if (copies != nullptr && copies->*kind == nullptr) {
        copies->*kind = mirror;
      } else {
        (is_staging ? drops_ : unused_).push_back(mirror);
      }
    }
    for (const cluster::DroppedCollection& dropped : map_.dropped) {
      Copies* const copies = copies_of(dropped.collection);
      if (copies != nullptr && dropped.collection.is_mirror())
        copies->dropped = &dropped.collection;
    }
  }

  void Classify(const CollectionInfo& source) {
    const Copies& copies = copies_.at(source.id.value());
    if (!IsListed(standby_, source.config.name)) {
      if (copies.serving == nullptr && copies.staging == nullptr) return;
      plan_.new_names.push_back(source.config.name);
    }
    const auto can_continue = [&](const CollectionInfo* copy) {
      return copy != nullptr && !results_.expired.contains(copy->id) &&
             CanTakeFieldsOf(*copy, source);
    };
    if (copies.staging == nullptr && can_continue(copies.serving))
      return updates_.push_back({{copies.serving, &source}, true});
    plan_.copying.push_back(source.config.name);
    const CollectionInfo* const holder = FindHolder(source.config.name);
    if (holder != nullptr && !holder->is_mirror())
      return ReportConflict(source.config.name, *holder);
    if (copies.staging == nullptr && copies.serving == nullptr && holder == nullptr &&
        can_continue(copies.dropped)) {
      return updates_.push_back({{copies.dropped, &source}, true});
    }
    awaited_.push_back(&source);
    if (can_continue(copies.staging)) return updates_.push_back({{copies.staging, &source}, false});
    if (copies.staging != nullptr) return drops_.push_back(copies.staging);
    if (!plan_.creation.has_value())
      plan_.creation =
          SettingsOfNewCopy(source, copies.serving != nullptr ? copies.serving : holder);
  }

  // It starts with the source's hash ranges, so that a batch that is atomic there is atomic here.
  // It has as many replicas as the collection that it replaces, which may be null.
  cluster::CollectionSettings SettingsOfNewCopy(const CollectionInfo& source,
                                                const CollectionInfo* replaced) const {
    cluster::CollectionSettings settings{source.config, AttributesOf(source)};
    settings.config.replication_factor = 0;
    settings.config.is_replication_provisional = false;
    settings.config.read_replicas = {};
    if (replaced != nullptr) {
      if (!replaced->config.is_replication_provisional)
        settings.config.replication_factor = replaced->config.replication_factor;
      settings.config.read_replicas = replaced->config.read_replicas;
    }
    for (const cluster::ShardInfo& shard : source.shards)
      settings.initial_ranges.push_back(shard.range);
    return settings;
  }

  cluster::CollectionAttributes AttributesOf(const CollectionInfo& source) const {
    cluster::CollectionAttributes attributes = source.attributes;
    // What the backfill has found explains the missing vectors. Its lease is the primary's.
    attributes.policies.clear_backfill();
    for (const auto& [name, found] : source.attributes.policies.backfill().fields())
      (*attributes.policies.mutable_backfill()->mutable_fields())[name] = found;
    *attributes.policies.mutable_origin() = MakeOrigin(primary_, source);
    return attributes;
  }

  // Lets a staging collection that has caught up take the place of what has its names.
  void PublishOneCopy() {
    const auto ready = std::find_if(updates_.begin(), updates_.end(), [&](const Update& update) {
      return !update.is_visible && results_.caught_up.contains(update.feed.mirror->id);
    });
    if (ready == updates_.end()) return;
    const CollectionInfo& source = *ready->feed.source;
    ready->is_visible = true;
    std::erase(awaited_, &source);
    if (const CollectionInfo* const old = copies_.at(source.id.value()).serving)
      drops_.push_back(old);
    for (const CollectionInfo* mirror : unused_) {
      if (ShareName(*mirror, source)) drops_.push_back(mirror);
    }
  }

  const CollectionInfo* FindHolder(const std::string& name) const {
    for (const auto& [own_name, info] : map_.collections) {
      if (own_name == name || Has(info.aliases, name)) return &info;
    }
    return nullptr;
  }

  // Finds the names of the collections that this plan leaves as they are.
  void FindTakenNames() {
    std::set<const CollectionInfo*> changing(drops_.begin(), drops_.end());
    for (const Update& update : updates_) changing.insert(update.feed.mirror);
    for (const auto& [name, info] : map_.collections) {
      if (changing.contains(&info)) continue;
      for (std::string& taken : NamesOf(info)) taken_[std::move(taken)] = &info;
    }
  }

  // Returns whether a mirror can have this name now.
  bool CheckName(const std::string& name) {
    const auto found = taken_.find(name);
    if (found != taken_.end()) ReportConflict(name, *found->second);
    return found == taken_.end();
  }

  void ReportConflict(const std::string& name, const CollectionInfo& holder) {
    plan_.conflict.Update(MakeError(
        Reason::kCollectionExists,
        holder.is_mirror()
            ? fmt::format("the name '{}' is taken until '{}' is replaced", name, holder.config.name)
            : fmt::format("the primary uses the name '{}', which belongs to this cluster's own "
                          "collection '{}'; rename or drop that collection",
                          name, holder.config.name)));
  }

  void AddUpdate(const Update& update) {
    const CollectionInfo& mirror = *update.feed.mirror;
    const CollectionInfo& source = *update.feed.source;
    CollectionInfo desired = mirror;
    desired.attributes = AttributesOf(source);
    desired.payload_schema = source.payload_schema;
    desired.config.vectors = source.config.vectors;
    for (VectorConfig& field : desired.config.vectors) {
      const VectorConfig* const old = FindPredecessor(mirror.config.vectors, field);
      field.added_version = old != nullptr ? old->added_version : 0;
    }
    if (update.is_visible) {
      if (CheckName(source.config.name)) desired.config.name = source.config.name;
      // An alias that has moved to a collection that is being copied stays here until that ends.
      std::erase_if(desired.aliases, [&](const std::string& alias) {
        return std::none_of(awaited_.begin(), awaited_.end(),
                            [&](const auto* other) { return Has(other->aliases, alias); });
      });
      for (const std::string& alias : source.aliases) {
        if (CheckName(alias)) desired.aliases.push_back(alias);
      }
      std::sort(desired.aliases.begin(), desired.aliases.end());
    }
    if (desired == mirror && &mirror != copies_.at(source.id.value()).dropped) {
      plan_.feeds.push_back(update.feed);
    } else {
      plan_.change.collections.push_back(std::move(desired));
    }
  }

  const cluster::ClusterMap& map_;
  const Standby& standby_;
  const RemoteCatalog& primary_;
  const FeedResults& results_;

  std::map<uint64_t, Copies> copies_;           // By the id of the remote collection.
  std::vector<const CollectionInfo*> unused_;   // Mirrors whose source is gone.
  std::vector<const CollectionInfo*> awaited_;  // Sources that are being copied.
  std::vector<const CollectionInfo*> drops_;
  std::vector<Update> updates_;
  std::map<std::string, const CollectionInfo*> taken_;
  MirrorPlan plan_;
};

}  // namespace

StatusOr<RemoteCatalog> RemoteCatalog::Of(const peer::Description& description) {
  RemoteCatalog catalog{description.cluster_id(), description.map_version(), description.standby()};
  for (const internal::placement::Collection& message : description.collections()) {
    VECTRON_ASSIGN_OR_RETURN(CollectionInfo info, FromProto<CollectionInfo>(message));
    VECTRON_RETURN_IF_ERROR(ValidateCollectionConfig(info.config));
    if (!IsStagingName(info.config.name)) catalog.collections.push_back(std::move(info));
  }
  return catalog;
}

bool IsListed(const Standby& standby, const std::string& name) {
  return !IsStagingName(name) &&
         (standby.collections().empty() || Has(standby.collections(), name));
}

MirrorPlan PlanMirrors(const cluster::ClusterMap& map, const RemoteCatalog& primary,
                       const FeedResults& results) {
  return Planner(map, primary, results).Run();
}

MirrorPlan PlanDemotion(const cluster::ClusterMap& map, const std::string& cluster_id,
                        const RemoteCatalog& successor) {
  MirrorPlan plan;
  for (const CollectionInfo& source : successor.collections) {
    if (!source.is_mirror() || OriginOf(source).cluster_id() != cluster_id) continue;
    const CollectionInfo* const own =
        map.FindSame(source.config.name, CollectionId(OriginOf(source).collection_id()));
    if (own == nullptr) continue;  // The successor is about to drop it.
    CollectionInfo desired = *own;
    *desired.attributes.policies.mutable_origin() = MakeOrigin(successor, source);
    if (desired == *own) {
      plan.feeds.push_back({own, &source});
    } else {
      plan.change.collections.push_back(std::move(desired));
    }
  }
  return plan;
}

cluster::ChangeStandby PlanPromotion(const cluster::ClusterMap& map) {
  cluster::ChangeStandby change;
  const Standby& before = map.standby.message;
  Standby& after = change.standby.message;
  after.set_remote_id(before.remote_id());
  after.mutable_remote()->set_address(before.remote().address());
  after.set_complete_at_ms(before.complete_at_ms());
  *after.mutable_collections() = before.collections();
  // The reaper of staging collections drops the unfinished copies.
  for (const auto& [name, info] : map.collections) {
    if (!info.is_mirror() || IsStagingName(name)) continue;
    change.collections.emplace_back(info).attributes.policies.mutable_origin()->clear_is_followed();
  }
  return change;
}

cluster::ChangeStandby PlanCancellation(const cluster::ClusterMap& map) {
  cluster::ChangeStandby change = PlanPromotion(map);
  change.standby = {};
  return change;
}

Status PlanFollowing(const cluster::ClusterMap& map, const RemoteCatalog& primary, bool replaces,
                     cluster::ChangeStandby* change) {
  const bool discards_mirrors = replaces && change->standby.message.is_ahead();
  if (discards_mirrors) {
    change->standby.message.clear_is_ahead();
    change->standby.message.clear_remote_map_version();
    change->standby.message.clear_complete_at_ms();
  }
  for (const auto& entry : map.collections) {
    const CollectionInfo& own = entry.second;
    if (discards_mirrors && own.is_mirror()) {
      model::Origin& origin =
          *change->collections.emplace_back(own).attributes.policies.mutable_origin();
      origin.clear_cluster_id();
      continue;
    }
    for (const CollectionInfo& source : primary.collections) {
      const bool is_listed = IsListed(change->standby.message, source.config.name);
      const bool is_released = own.is_mirror() && !is_listed &&
                               OriginOf(own).cluster_id() == primary.cluster_id &&
                               OriginOf(own).collection_id() == source.id.value();
      const bool is_in_the_way = !own.is_mirror() && is_listed && ShareName(own, source);
      if (!is_released && !is_in_the_way) continue;
      if (is_in_the_way && !replaces) {
        return InvalidArgument(fmt::format(
            "this cluster has its own collection '{}', and the primary uses its name or an alias "
            "of it. If this cluster is a former primary, `vectron standby export` saves the writes "
            "that only it has. Then follow with --replace",
            own.config.name));
      }
      model::Policies& policies = change->collections.emplace_back(own).attributes.policies;
      policies.clear_origin();
      if (is_in_the_way) policies.mutable_origin()->set_is_followed(true);
      break;
    }
  }
  return OkStatus();
}

}  // namespace vectron::standby
