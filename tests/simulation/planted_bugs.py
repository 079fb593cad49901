"""Shows that the simulator finds bugs: plants some in a copy of the source, and runs seeds.

The copy is built once, with all chosen bugs. The environment variable PLANTED_BUG turns one on.
"""

import argparse
import collections
import contextlib
import pathlib
import subprocess
import sys

from simulation import runner

ROOT = pathlib.Path(__file__).resolve().parents[2]

# In `path`, the text `old` becomes `new`. There, OLD stands for `old`, and BUG is true if the bug is
# turned on.
Edit = collections.namedtuple("Edit", "path old new")


def unless_bug(path, condition):
    return Edit(path, condition, "!BUG && OLD")


BUGS = {
    "acknowledge_before_sync": [
        unless_bug("consensus/log/log_store.cc", "status.ok() && batch.must_sync()"),
    ],
    "vote_with_lost_log_tail": [
        Edit("consensus/raw_node.cc", "core->node->mark_log_torn(", "if (!BUG) OLD"),
    ],
    "read_on_deposed_leader": [
        Edit(
            "consensus/read_index_queue.cc",
            "  std::string context;",
            """if (BUG && node_->GetStatus().is_leader()) {
              for (auto& read : std::exchange(queued_, {})) {
                replica_->WaitApplied(node_->GetStatus().committed, read.waiter);
              }
              return OkStatus();
            }
            OLD""",
        ),
    ],
    "read_before_apply": [
        Edit(
            "consensus/read_index_queue.cc",
            "WaitApplied(state.index,",
            "WaitApplied(BUG ? replica_->applied() : state.index,",
        ),
    ],
    "truncate_unflushed_log": [
        Edit(
            "consensus/log_truncator.cc",
            "std::min(durable, status.applied)",
            "BUG ? status.applied : OLD",
        ),
        Edit("consensus/log_truncator.cc", "bytes >= threshold_bytes", "BUG || OLD"),
    ],
    "skip_directory_sync": [
        Edit(
            "base/atomic_file.cc",
            '  if (fsync(file.get()) != 0) return ErrnoStatus("cannot sync directory"',
            "if (!BUG) OLD",
        ),
    ],
    "skip_fence": [
        unless_bug("worker/request_handler.cc", "!hosted->info.fence.Admits("),
        unless_bug("worker/request_handler.cc", "!state.fence.Admits("),
    ],
    "hide_failed_replica": [
        Edit(
            "worker/cluster_link.cc",
            "    report.shard = failure.key.shard;",
            "if (BUG) continue;\nOLD",
        ),
    ],
    "retry_with_new_sequence": [
        Edit(
            "gateway/write_request.cc",
            "worker.Write({part.Route(), session_,",
            """static std::atomic<uint64_t> attempt_count = 0;
            WriteSession session = session_;
            if (BUG) session.sequence += 1000 * ++attempt_count;
            worker.Write({part.Route(), session,""",
        ),
    ],
    "forget_unknown_outcome": [
        unless_bug("gateway/shard_call.cc", "context_->is_write && IsOutcomeUnknown(error_)"),
    ],
    "read_stale_catalog": [
        Edit(
            "placement/group_client.cc",
            "environment_.host->TryReadIndex(kPlacementGroup).has_value()",
            "BUG || OLD",
        ),
    ],
    "keep_old_vector_in_index": [
        Edit("index/slot_index.h", "change == Change::kUnchanged", "(BUG || OLD)"),
    ],
    "adopt_slot_of_other_vector": [
        Edit("index/slot_index.h", "(after - 1)->first == fingerprint", "(BUG || OLD)"),
    ],
    "match_dead_postings": [
        Edit("shard/read/filter_evaluator.cc", ": candidates & found)", ": BUG ? found OLD"),
    ],
    "resume_postings_too_late": [
        Edit("index/postings/postings_index.cc", "saved.cursor = segment->end()", "OLD + BUG"),
    ],
    "apply_depends_on_clock": [
        Edit(
            "shard/apply/write_stage.cc",
            "    Remove(index, points_[position]);",
            "if (!BUG || std::chrono::steady_clock::now().time_since_epoch().count() % 23 != 0) OLD",
        ),
    ],
    "read_sealed_shard": [
        unless_bug("shard/applied_state.h", "resharding.handover().is_sealed()"),
    ],
    "serve_after_first_source": [
        Edit("shard/apply/change_feed.cc", "batch.source_count()", "(BUG ? 1 : OLD)"),
    ],
    "drop_sessions_of_source": [unless_bug("shard/maintenance/feed_reader.cc", "!within.empty()")],
    "omit_deletes_from_feed": [
        Edit("shard/maintenance/batch_builder.cc", "  delete_.ids.push_back(", "if (!BUG) OLD"),
    ],
    "omit_id_sets_from_feed": [
        Edit("shard/apply/change_feed.cc", "    RecordIdSet(index, {name,", "if (!BUG) OLD"),
    ],
    "trust_read_replica": [
        Edit(
            "worker/request_handler.cc",
            "  if (read.consistency != Consistency::kSession) {",
            """if (BUG && !hosted.info.read_replicas.empty() && !IsLeader(hosted)) {
              return host->WaitApplied(group, LogIndex(), read.deadline, std::move(done));
            }
            OLD""",
        ),
    ],
    "apply_overtaken_batch": [unless_bug("shard/apply/write_stage.cc", "last_write > read_index")],
    "compare_before_turn": [
        Edit(
            "worker/request_handler.cc",
            "    status.ok() ? self->AwaitTurn(call)",
            """WriteStep& step = std::get<AtomicBatch>(call->request.op).steps.front();
            auto* const upsert = std::get_if<UpsertPoints>(&step.op);
            if (BUG && upsert != nullptr && !upsert->condition.empty()) {
              const auto page = shard::ReadOnce(*call->hosted->shard, [&](auto& reader) {
                return reader.Scroll(
                    {.limit = 1, .filter = upsert->condition}, {}, {.tenant = step.tenant()});
              });
              if (page.ok() && !page->records.empty()) upsert->condition = FilterRef();
            }
            OLD""",
        ),
    ],
    "omit_links_to_new_node": [
        Edit(
            "index/hnsw/graph/graph_builder.cc",
            "      AddLink(scorer, neighbor, l, slot, scratch);",
            "if (!BUG) OLD",
        ),
    ],
    "skip_graph_repair": [
        Edit(
            "index/hnsw/graph/consolidator.cc",
            "    repairs += phase_ == Phase::kReparent",
            "if (!BUG) OLD",
        ),
    ],
    "skip_queued_ivf_vectors": [
        Edit(
            "index/ivf/ivf_search.cc",
            "VECTRON_RETURN_IF_ERROR(CompareBatches());",
            "if (!BUG) { OLD }",
        ),
    ],
    "drop_members_of_dissolved_list": [
        Edit("index/ivf/ivf_writer.cc", "clustering.reassigned = entries;", "if (!BUG) OLD"),
    ],
    "resume_ivf_after_queued_vectors": [
        Edit("index/ivf/ivf_index.cc", "state_->batches.empty() ? end_", "BUG || OLD"),
    ],
    "trust_outdated_speculation": [
        unless_bug("worker/request_handler.cc", "*read_index > applied")
    ],
    "trust_unconfirmed_speculation": [
        Edit(
            "worker/request_handler.cc",
            "*std::exchange(call->speculation, std::nullopt);",
            """OLD
            if (BUG && has_run && !read_index.ok()) return call->responder(std::move(response));""",
        ),
    ],
    "stay_full_forever": [
        Edit(
            "base/memory_governor.cc",
            "was_full_ = used_bytes",
            "was_full_ = (BUG && was_full_) || used_bytes",
        ),
    ],
    "never_return_to_graph": [
        Edit("base/memory_governor.cc", ".spare_bytes = ", "OLD BUG ? 0 : "),
    ],
    "reload_without_skipped_entries": [
        unless_bug("shard/shard_loader.cc", "summary.state.applied() != summary.durable"),
    ],
    "fetch_hits_after_batch": [
        Edit("gateway/query/query_executor.h", "options_.views == nullptr", "!BUG && OLD"),
        Edit("gateway/gateway.cc", "!IsEnabled(kPinnedViews,", "BUG || OLD"),
    ],
    "keep_vector_of_old_text": [unless_bug("shard/apply/write_stage.cc", "text != old_text")],
    "search_with_other_model": [
        Edit("worker/request_handler.cc", "!route.derived_fields_hash.has_value()", "BUG || OLD"),
    ],
    "record_batch_without_images": [
        unless_bug("shard/apply/write_stage.cc", "changes_.has_log()"),
    ],
    "split_without_change_log": [
        Edit("shard/apply/write_stage.cc", "feed_write_->change_index()", "BUG ? 0 : OLD"),
    ],
    "trim_without_expiring_cursors": [
        Edit(
            "shard/maintenance/change_log_reader.cc",
            "const bool is_own = position.log_id() == log_.id();",
            """OLD
            if (BUG && (!is_own ? log_.ancestors().empty() : position.change() < log_.first_change())) {
              *positions_.Add() = EndOfLog(state_, RangeOf(position))[0];
              continue;
            }""",
        ),
    ],
    "switch_before_draining": [
        Edit(
            "standby/follower.cc",
            "CompleteAt(plan, /*is_exact=*/true).has_value()) {",
            "CompleteAt(plan, !BUG).has_value()) {",
        ),
    ],
    "report_lag_of_catalog_only": [
        Edit(
            "standby/follower.cc",
            "complete_at = std::min(complete_at, completion->requested_at);",
            "if (!BUG) OLD",
        ),
    ],
    "expire_rewritten_point": [
        Edit("worker/expirer.cc", "read_index.value()}", "BUG ? 0 : OLD"),
    ],
    "expire_by_own_clock": [
        Edit(
            "worker/expirer.cc",
            "environment_.time->CutoffSeconds(hosted.expiry)",
            "(BUG ? std::optional(environment_.runtime->WallTimeMs() / 1000) : OLD)",
        ),
    ],
}
# The bugs in code that one of runner.SCENARIOS exercises. Only its seeds are tried for them.
BUGS_BY_SCENARIO = {
    "clocks": ["expire_by_own_clock"],
    "derived": ["keep_vector_of_old_text", "search_with_other_model"],
    "ivf": [
        "skip_queued_ivf_vectors",
        "drop_members_of_dissolved_list",
        "resume_ivf_after_queued_vectors",
    ],
    "memory": ["stay_full_forever", "never_return_to_graph"],
    "standby": [
        "record_batch_without_images",
        "split_without_change_log",
        "trim_without_expiring_cursors",
        "switch_before_draining",
        "report_lag_of_catalog_only",
    ],
}
assert all(bug in BUGS for bugs in BUGS_BY_SCENARIO.values() for bug in bugs)


def planted_sources(names=BUGS):
    """Returns the text of each source file that has one of the bugs, by path."""
    sources = {}
    for name in names:
        is_on = f'(std::string_view(std::getenv("PLANTED_BUG")) == "{name}")'
        for edit in BUGS[name]:
            path = f"src/{edit.path}"
            text = sources.get(path) or (ROOT / path).read_text()
            if text.count(edit.old) != 1:
                raise ValueError(f"{name}: {path} must contain {edit.old!r} once")
            sources[path] = text.replace(
                edit.old, edit.new.replace("BUG", is_on).replace("OLD", edit.old)
            )
    return sources


def build_copy(directory, names):
    """Builds the server with the bugs, and returns the build directory."""
    sources = planted_sources(names)
    listing = subprocess.check_output(
        ["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, text=True
    )
    for path in listing.splitlines():
        content = sources[path].encode() if path in sources else (ROOT / path).read_bytes()
        copy = directory / path
        if not copy.exists() or copy.read_bytes() != content:
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(content)
            copy.chmod((ROOT / path).stat().st_mode)
    targets = ["vectron", "check_history", "simulated_os"]
    subprocess.run([directory / "scripts/build", "release", *targets], check=True)
    return directory / "build/release"


def first_catch(build, bug, seeds, job_count):
    """Returns the result of the first seed that fails with `bug` and passes without, or None."""
    traces = ROOT / "build/simulation" / bug
    for scenario, bugs in BUGS_BY_SCENARIO.items():
        if bug in bugs:
            seeds = runner.seeds_of(scenario, seeds)
    with contextlib.closing(runner.run_seeds(build, seeds, job_count, traces, bug)) as results:
        for result in results:
            if result.failure:
                (control,) = runner.run_seeds(build, [result.seed], 1, traces / "without")
                if not control.failure:
                    return result
    return None


def main():
    parser = argparse.ArgumentParser(prog="planted_bugs", description=__doc__)
    parser.add_argument("bugs", nargs="*", metavar="BUG", help=", ".join(BUGS))
    parser.add_argument("--seeds", type=runner.parse_seeds, default="1-500")
    parser.add_argument("--jobs", type=int, default=1)
    args = parser.parse_args()
    if unknown := set(args.bugs) - set(BUGS):
        parser.error(f"unknown bugs: {', '.join(unknown)}")
    names = args.bugs or BUGS
    build = build_copy(ROOT / "build/planted", names)
    missed_count = 0
    for name in names:
        caught = first_catch(build, name, args.seeds, args.jobs)
        if caught:
            print(f"{name}: caught by seed {caught.seed}: {caught.failure.splitlines()[0][:120]}")
        else:
            print(f"{name}: NOT CAUGHT")
            missed_count += 1
        sys.stdout.flush()
    return 1 if missed_count else 0


if __name__ == "__main__":
    sys.exit(main())
