import type { ClusterStatus, RaftGroup } from "../api/types";

export const groupName = ({ collection, shard_id }: RaftGroup) =>
  collection ? `${collection} / shard ${shard_id}` : "Placement";

/** From worst to best, with the same names as in `vectron admin status`. */
export const CONDITION_COLORS = {
  "no leader": "red",
  degraded: "orange",
  waiting: "yellow",
  changing: "cyan",
  healthy: "teal",
};
export type Condition = keyof typeof CONDITION_COLORS;

export function conditionOf(group: RaftGroup): Condition {
  const replicas = [...group.replicas, ...group.read_replicas];
  if (group.leader_node_id === undefined) return "no leader";
  if (replicas.some(({ live }) => !live)) return "degraded";
  if (group.blocked_reason) return "waiting";
  if (group.is_resharding_target) return "changing";
  const hasWrongSize = group.collection && group.replicas.length !== group.replica_count;
  return hasWrongSize || replicas.some(({ state }) => state !== "member") ? "changing" : "healthy";
}

/** Describes the changes of liveness, leadership and membership between two statuses. */
export function describeChanges(before: ClusterStatus, after: ClusterStatus): string[] {
  const changes = [];
  for (const { node_id, alive } of after.nodes) {
    if (alive === before.nodes.find((node) => node.node_id === node_id)?.alive) continue;
    changes.push(`Node ${node_id} is ${alive ? "up" : "down"}`);
  }
  const oldGroups = new Map(before.groups.map((group) => [group.shard_id, group]));
  for (const group of after.groups) {
    const old = oldGroups.get(group.shard_id);
    if (!old) continue;
    const report = (text: string) => changes.push(`${groupName(group)}: ${text}`);
    if (old.is_resharding_target && !group.is_resharding_target) report("took over its points");
    const leader = group.leader_node_id;
    if (leader !== old.leader_node_id) {
      report(leader === undefined ? "lost its leader" : `node ${leader} became the leader`);
    }
    for (const node of nodesOnlyIn(group, old)) report(`replica added on node ${node}`);
    for (const node of nodesOnlyIn(old, group)) report(`replica removed from node ${node}`);
  }
  return changes;
}

export const replicaOn = (group: RaftGroup, nodeId: number) =>
  group.replicas.find(({ node_id }) => node_id === nodeId);

const nodesOnlyIn = (group: RaftGroup, other: RaftGroup) =>
  group.replicas.map(({ node_id }) => node_id).filter((node) => !replicaOn(other, node));
