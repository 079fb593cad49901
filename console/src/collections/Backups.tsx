import { Button, Group, Table } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";

import { collectionPath, download, get, isUnsupported, send } from "../api/client";
import type { CollectionProps, Snapshot } from "../api/types";
import { RestoreButton } from "../backups/Restore";
import { DeleteButton } from "../components/DeleteButton";
import { Panel } from "../components/Panel";
import { Empty, ErrorAlert, QueryResult } from "../components/states";
import { formatBytes, formatTime } from "../format";

export function Backups({ name }: CollectionProps) {
  const path = `${collectionPath(name)}/snapshots`;
  const pathOf = (backup: Snapshot) => `${path}/${encodeURIComponent(backup.name)}`;
  const list = useQuery({ queryKey: ["snapshots", name], queryFn: () => get<Snapshot[]>(path) });
  const create = useMutation({
    mutationFn: () => send("POST", `${path}?wait=true`),
    onSettled: () => list.refetch(),
  });
  const save = useMutation({
    mutationFn: (backup: Snapshot) => download(pathOf(backup), backup.name),
  });

  if (isUnsupported(list.error)) {
    return (
      <Panel title="Backups">
        <Empty title="Backups are not available on this server">{list.error!.message}</Empty>
      </Panel>
    );
  }
  const row = (backup: Snapshot) => [
    backup.name,
    formatTime(backup.creation_time),
    formatBytes(backup.size),
    <Group gap="xs" justify="flex-end">
      <RestoreButton backup={backup.name} collections={[name]} />
      <Button
        variant="subtle"
        size="compact-xs"
        loading={save.isPending && save.variables.name === backup.name}
        onClick={() => save.mutate(backup)}
      >
        Download
      </Button>
      <DeleteButton
        what={`backup ${backup.name}`}
        consequence="It cannot be restored afterwards."
        action={() => send("DELETE", pathOf(backup))}
      />
    </Group>,
  ];
  return (
    <Panel
      title="Backups"
      actions={
        <Button size="xs" loading={create.isPending} onClick={() => create.mutate()}>
          Create backup
        </Button>
      }
    >
      <ErrorAlert error={create.error ?? save.error} />
      <QueryResult query={list}>
        {(backups) =>
          backups.length > 0 ? (
            <Table data={{ head: ["Name", "Created (UTC)", "Size", ""], body: backups.map(row) }} />
          ) : (
            <Empty title="No backups yet">A backup is a snapshot of the whole collection.</Empty>
          )
        }
      </QueryResult>
    </Panel>
  );
}
