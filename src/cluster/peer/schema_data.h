#pragma once

#include "cluster/peer/convert.h"
#include "cluster/peer/wire.h"
#include "cluster/placement_api.h"
#include "model/collection.h"
#include "model/data_ops.h"

// Wire schemas for the types shared by all roles. New fields must be appended at the end.

namespace vectron::cluster::wire {

template <>
struct Schema<EmptyRequest> {
  static constexpr auto kFields = FieldsOf<EmptyRequest>();
};

template <>
struct Schema<Epoch> {
  static constexpr auto kFields = FieldsOf<Epoch>(&Epoch::version, &Epoch::conf_version);
};

template <>
struct Schema<ShardStats> {
  using S = ShardStats;
  static constexpr auto kFields =
      FieldsOf<S>(&S::point_count, &S::indexed_vector_count, &S::unindexed_vector_count,
                  &S::index_bytes, &S::store_bytes, &S::applied, &S::unindexed_payload_count);
};

template <>
struct Schema<Roles> {
  static constexpr auto kFields =
      FieldsOf<Roles>(&Roles::placement, &Roles::worker, &Roles::gateway);
};

}  // namespace vectron::cluster::wire
