import { Anchor, Button, Group, Pagination, Paper, Stack, Table, Title } from "@mantine/core";
import { modals } from "@mantine/modals";
import { useState } from "react";
import { Link } from "wouter";

import { collectionPath } from "../api/client";
import { useCollection, useCollectionNames } from "../api/queries";
import { vectorFields } from "../api/vectors";
import { Empty, QueryResult } from "../components/states";
import { formatCount } from "../format";
import { CreateCollection } from "./CreateCollection";
import { DroppedCollections } from "./DroppedCollections";
import { SampleData } from "./SampleData";
import { describeVectorField, StatusBadge } from "./summary";

// Pages are small because each visible row polls its collection.
const PAGE_SIZE = 15;
const COLUMNS = ["Name", "Status", "Points", "Vector fields", "Shards", "Replicas"];

function CollectionRow({ name }: { name: string }) {
  const { data, error } = useCollection(name);
  return (
    <Table.Tr>
      <Table.Td>
        <Anchor component={Link} href={collectionPath(name)} size="sm" fw={600}>
          {name}
        </Anchor>
      </Table.Td>
      {data && !error ? (
        <>
          <Table.Td>
            <StatusBadge collection={data} />
          </Table.Td>
          <Table.Td>{formatCount(data.points_count)}</Table.Td>
          <Table.Td>{vectorFields(data).map(describeVectorField).join("; ") || "None"}</Table.Td>
          <Table.Td>{data.config.params.shard_number}</Table.Td>
          <Table.Td>{data.config.params.replication_factor}</Table.Td>
        </>
      ) : (
        <Table.Td colSpan={COLUMNS.length - 1} c={error ? "red" : "dimmed"}>
          {error?.message ?? "Loading…"}
        </Table.Td>
      )}
    </Table.Tr>
  );
}

function CollectionTable({ names }: { names: string[] }) {
  const [chosenPage, setPage] = useState(1);
  if (names.length === 0) {
    return (
      <>
        <Empty title="No collections yet">
          A collection holds points, each with vectors and a JSON payload. Create one here or with
          any Qdrant client.
        </Empty>
        <SampleData />
      </>
    );
  }
  const pageCount = Math.ceil(names.length / PAGE_SIZE);
  const page = Math.min(chosenPage, pageCount);
  return (
    <>
      <Table.ScrollContainer minWidth={600} type="native">
        <Table verticalSpacing="sm" highlightOnHover>
          <Table.Thead>
            <Table.Tr>
              {COLUMNS.map((column) => (
                <Table.Th key={column}>{column}</Table.Th>
              ))}
            </Table.Tr>
          </Table.Thead>
          <Table.Tbody>
            {names.slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE).map((name) => (
              <CollectionRow key={name} name={name} />
            ))}
          </Table.Tbody>
        </Table>
      </Table.ScrollContainer>
      <Pagination total={pageCount} value={page} onChange={setPage} size="sm" hideWithOnePage />
    </>
  );
}

export function CollectionsPage() {
  const create = () => modals.open({ title: "New collection", children: <CreateCollection /> });
  return (
    <Stack>
      <Group justify="space-between">
        <Title size="h2">Collections</Title>
        <Button onClick={create}>New collection</Button>
      </Group>
      <Paper p="md">
        <QueryResult query={useCollectionNames()}>
          {(names) => <CollectionTable names={names} />}
        </QueryResult>
      </Paper>
      <DroppedCollections />
    </Stack>
  );
}
