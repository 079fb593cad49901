import { NativeSelect, Text } from "@mantine/core";
import { modals } from "@mantine/modals";

import { send } from "../api/client";
import type { ClusterNode, RaftGroup } from "../api/types";
import { ActionForm, confirm } from "../components/ActionForm";
import { groupName, replicaOn } from "./health";

export function confirmDrain({ node_id }: ClusterNode) {
  confirm(
    `Drain node ${node_id}?`,
    "Its replicas move to other nodes while it keeps serving. A replica stays if no other node " +
      "can take it. You can undrain the node at any time.",
    { label: "Drain", danger: true, action: () => send("PUT", `/cluster/nodes/${node_id}/drain`) },
  );
}

export function confirmUndrain({ node_id }: ClusterNode) {
  confirm(`Undrain node ${node_id}?`, "The node can receive replicas again.", {
    label: "Undrain",
    action: () => send("DELETE", `/cluster/nodes/${node_id}/drain`),
  });
}

export function confirmMove(group: RaftGroup, from: number, nodes: ClusterNode[]) {
  const targets = nodes
    .filter(({ alive, state, roles }) => alive && state === "up" && roles.includes("worker"))
    .filter(({ node_id }) => !replicaOn(group, node_id))
    .map(({ node_id }) => ({ value: String(node_id), label: `Node ${node_id}` }));
  const move = ({ to }: Record<string, string>) =>
    send("POST", `/cluster/shards/${group.shard_id}/move`, {
      from_node_id: from,
      to_node_id: Number(to),
    });
  modals.open({
    title: `Move ${groupName(group)} from node ${from}?`,
    children:
      targets.length === 0 ? (
        <Text size="sm">
          Every available worker already has a replica of this shard. Add a node first.
        </Text>
      ) : (
        <ActionForm label="Move" action={move}>
          <Text size="sm">
            The shard stays available. The old replica is removed when the new one has caught up.
          </Text>
          <NativeSelect name="to" label="Destination" data={targets} data-autofocus />
        </ActionForm>
      ),
  });
}
