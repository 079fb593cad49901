import { Paper, Stack, Table, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";

import { get } from "../api/client";
import type { Backup } from "../api/types";
import { Empty, QueryResult } from "../components/states";
import { formatBytes, formatTime, truncate } from "../format";
import { RestoreButton } from "./Restore";

function row({ name, created_at, label, size_bytes, collections = [], error }: Backup) {
  const names = collections.map((collection) => collection.name);
  return [
    name,
    formatTime(created_at),
    label,
    error ? (
      <Text inherit c="red">
        {error}
      </Text>
    ) : (
      truncate(names.join(", "), 200)
    ),
    size_bytes !== undefined && formatBytes(size_bytes),
    names.length > 0 && <RestoreButton backup={name} collections={names} />,
  ];
}

/** All backups in the default target, including those of collections that no longer exist. */
export function BackupsPage() {
  const query = useQuery({ queryKey: ["backups"], queryFn: () => get<Backup[]>("/backups") });
  const head = ["Name", "Created (UTC)", "Label", "Collections", "Size", ""];
  return (
    <Stack>
      <Title size="h2">Backups</Title>
      <Paper p="md">
        <QueryResult query={query}>
          {(backups) =>
            backups.length > 0 ? (
              <Table.ScrollContainer minWidth={600} type="native">
                <Table highlightOnHover data={{ head, body: backups.map(row).reverse() }} />
              </Table.ScrollContainer>
            ) : (
              <Empty title="No backups yet">
                Create one on the Backups tab of a collection, or with vectron backup create.
              </Empty>
            )
          }
        </QueryResult>
      </Paper>
    </Stack>
  );
}
