import {
  Anchor,
  Badge,
  Button,
  Group,
  Pagination,
  Table,
  Text,
  TextInput,
  Tooltip,
} from "@mantine/core";
import { useState } from "react";

import type { ClusterNode, ClusterStatus, RaftGroup } from "../api/types";
import { Panel } from "../components/Panel";
import { formatBytes, formatCount, plural } from "../format";
import { confirmDrain, confirmMove, confirmUndrain } from "./actions";
import { CONDITION_COLORS, conditionOf, groupName, replicaOn } from "./health";

const PAGE_SIZE = 40;

function NodeHeader({ node, isSelf }: { node: ClusterNode; isSelf: boolean }) {
  const isDraining = node.state === "draining";
  const action = isDraining ? "Undrain" : "Drain";
  return (
    <Table.Th scope="col" miw={200} style={{ verticalAlign: "top" }}>
      <Group gap={6}>
        Node {node.node_id}
        <Badge color={node.alive ? "teal" : "red"}>{node.alive ? "up" : "down"}</Badge>
        {isDraining && <Badge color="yellow">draining</Badge>}
        <Button
          variant="default"
          size="compact-xs"
          ml="auto"
          aria-label={`${action} node ${node.node_id}`}
          onClick={() => (isDraining ? confirmUndrain : confirmDrain)(node)}
        >
          {action}
        </Button>
      </Group>
      <Text size="xs" c="dimmed" mt={4}>
        {isSelf || !node.http_address ? (
          node.http_address
        ) : (
          <Anchor inherit href={`//${node.http_address}/dashboard`}>
            {node.http_address}
          </Anchor>
        )}
        {isSelf && " (this node)"}
      </Text>
      <Text size="xs" c="dimmed">
        {node.alive
          ? `${formatBytes(node.index_bytes)} index, ${formatBytes(node.store_bytes)} on disk`
          : "No heartbeat"}
      </Text>
    </Table.Th>
  );
}

function ReplicaCell(props: { group: RaftGroup; nodeId: number; nodes: ClusterNode[] }) {
  const { group, nodeId, nodes } = props;
  const voter = replicaOn(group, nodeId);
  const replica = voter ?? group.read_replicas.find(({ node_id }) => node_id === nodeId);
  if (!replica) return <Table.Td />;
  let look = { role: "Follower", variant: "light", color: "indigo" };
  if (!voter) look = { ...look, role: "Read replica", variant: "outline" };
  if (!replica.live) look = { ...look, role: replica.failure ? "Failed" : "Down", color: "red" };
  else if (replica.state === "joining") look = { ...look, role: "Joining", color: "cyan" };
  else if (replica.state === "leaving") look = { ...look, role: "Leaving", color: "orange" };
  else if (group.leader_node_id === nodeId) look = { ...look, role: "Leader", variant: "filled" };
  const { role, ...style } = look;
  const cell = { ...style, size: "xs", fullWidth: true, justify: "space-between" };
  if (!group.collection || !voter || group.is_resharding_target) {
    return (
      <Table.Td>
        <Button {...cell} component="div" style={{ pointerEvents: "none" }}>
          {role}
        </Button>
      </Table.Td>
    );
  }
  const progress =
    replica.lag > 0 ? `lag ${formatCount(replica.lag)}` : plural(replica.point_count, "point");
  return (
    <Table.Td>
      <Tooltip label="Move this replica" openDelay={400}>
        <Button
          {...cell}
          onClick={() => confirmMove(group, nodeId, nodes)}
          rightSection={
            <Text span size="xs">
              {replica.live && progress}
            </Text>
          }
        >
          {role}
        </Button>
      </Tooltip>
    </Table.Td>
  );
}

function GroupRow({ group, nodes }: { group: RaftGroup; nodes: ClusterNode[] }) {
  const condition = conditionOf(group);
  const problems = [group.blocked_reason, ...group.replicas.map(({ failure }) => failure)];
  return (
    <Table.Tr>
      <Table.Th scope="row" fw={500}>
        {groupName(group)}
        {group.is_resharding_target && " (new)"}
      </Table.Th>
      {nodes.map(({ node_id }) => (
        <ReplicaCell key={node_id} group={group} nodeId={node_id} nodes={nodes} />
      ))}
      <Table.Td>
        <Badge color={CONDITION_COLORS[condition]}>{condition}</Badge>
        <Text size="xs" c="dimmed">
          {problems.filter(Boolean).join("; ")}
        </Text>
      </Table.Td>
    </Table.Tr>
  );
}

/** A table with a column for each node and a row for each Raft group. */
export function ShardMap({ status }: { status: ClusterStatus }) {
  const [search, setSearch] = useState("");
  const [chosenPage, setPage] = useState(1);
  const groups = status.groups.filter((group) =>
    `${groupName(group)} ${conditionOf(group)}`.toLowerCase().includes(search.toLowerCase()),
  );
  const pageCount = Math.max(1, Math.ceil(groups.length / PAGE_SIZE));
  const page = Math.min(chosenPage, pageCount);
  return (
    <Panel
      title="Shard map"
      actions={
        <TextInput
          size="xs"
          w={240}
          aria-label="Filter shards"
          placeholder="Filter by collection or condition"
          value={search}
          onChange={(event) => setSearch(event.target.value)}
        />
      }
    >
      <Table.ScrollContainer minWidth={0} type="native">
        <Table verticalSpacing={5}>
          <Table.Thead>
            <Table.Tr>
              <Table.Td w={200} miw={140} />
              {status.nodes.map((node) => (
                <NodeHeader
                  key={node.node_id}
                  node={node}
                  isSelf={node.node_id === status.node_id}
                />
              ))}
              <Table.Th w={190} miw={120} style={{ verticalAlign: "top" }}>
                Condition
              </Table.Th>
            </Table.Tr>
          </Table.Thead>
          <Table.Tbody>
            {groups.slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE).map((group) => (
              <GroupRow key={groupName(group)} group={group} nodes={status.nodes} />
            ))}
          </Table.Tbody>
        </Table>
      </Table.ScrollContainer>
      {groups.length === 0 && <Text c="dimmed">No shard matches the filter.</Text>}
      <Pagination total={pageCount} value={page} onChange={setPage} size="sm" hideWithOnePage />
    </Panel>
  );
}
