#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "cluster/placement_api.h"
#include "model/data_ops.h"

// The steps of a change of model, as pure functions of a collection's settings (ADR 109):
//
// 1. StartModelChange adds an alternate field with the new model.
// 2. The Backfiller fills it, and sets ModelChange::is_filled. From then on, writes keep it
// current.
// 3. After one more pass, which covers the writes from before that, it calls SwitchModels.
// 4. The replaced field is removed, or stays as the alternate for a while, to switch back to.
//
// `name` is that of the main field. The functions fail with INVALID_ARGUMENT.

namespace vectron::gateway {

struct ModelChangeRequest {
  std::string model;
  // These default to what the field has.
  TextSource source = {};
  std::optional<Metric> metric = {};
  uint32_t dimension = 0;  // 0 asks the model.
  bool holds = false;      // The switch waits for RequestSwitch.
  uint64_t keep_seconds = 0;
};

// Repeating a request only updates when the switch happens, and what it keeps.
Status StartModelChange(const std::string& name, const ModelChangeRequest& request,
                        cluster::CollectionSettings* settings);
// Lets the alternate field take over once it is complete, be it a new or a replaced one. If `model`
// is not empty, it must be the alternate's, or else be in use already. A retry then cannot undo the
// switch.
Status RequestSwitch(const std::string& name, std::string_view model, bool accepts_loss,
                     cluster::CollectionSettings* settings);
// Removes the alternate field, if there is one.
Status CancelModelChange(const std::string& name, cluster::CollectionSettings* settings);
// The field must have an alternate.
void SwitchModels(const std::string& name, int64_t now_s, cluster::CollectionSettings* settings);
// Gives each alternate field the index settings of its main field if those have changed, so that
// they survive the switch.
void CopyChangesToAlternates(const cluster::CollectionSettings& from,
                             cluster::CollectionSettings* to);

// Leaves the alternate fields out of `vector_bytes`, because they do not count toward limits.
ShardStats WithoutAlternates(const CollectionConfig& config, ShardStats stats);

// These return the default message if there is none for the field `field`.
const model::ModelChange& ModelChangeOf(const cluster::CollectionAttributes& attributes,
                                        const std::string& field);
const model::Backfill::Field& BackfillOf(const cluster::CollectionAttributes& attributes,
                                         const std::string& field);

// How the points of a collection stand with a derived field. The four counts add up to all points.
// The last two are from the backfill's last pass, so a new such point counts as pending at first.
struct DerivedProgress {
  uint64_t embedded_count = 0;
  uint64_t pending_count = 0;
  uint64_t textless_count = 0;
  uint64_t rejected_count = 0;
};
DerivedProgress ProgressOf(const cluster::CollectionAttributes& attributes, const ShardStats& stats,
                           const std::string& field);

}  // namespace vectron::gateway
