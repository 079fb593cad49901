import { Button, Checkbox, NativeSelect, Progress, Text, TextInput } from "@mantine/core";
import { modals } from "@mantine/modals";
import { useIsMutating, useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { useLocation } from "wouter";

import { collectionPath, get, request } from "../api/client";
import type { BackupJob } from "../api/types";
import { ActionForm } from "../components/ActionForm";
import { formatBytes } from "../format";

interface Props {
  /** The name of a backup in the default target. */
  backup: string;
  collections: string[];
}

// Only the node that runs a job knows it, so behind a load balancer the progress may be missing.
function RestoreProgress({ backup }: { backup: string }) {
  const { data } = useQuery({
    queryKey: ["backup-jobs"],
    queryFn: () => get<BackupJob[]>("/backup-jobs"),
    refetchInterval: 1000,
    enabled: useIsMutating() > 0,
  });
  const job = data?.find(
    (each) => each.kind === "restore" && each.backup === backup && each.state === "running",
  );
  return (
    job && (
      <div role="status">
        <Text size="sm" c="dimmed">
          {job.phase}: {formatBytes(job.done_bytes)} of {formatBytes(job.total_bytes)}
        </Text>
        <Progress
          value={(100 * job.done_bytes) / job.total_bytes || 0}
          aria-label="Progress"
          animated
        />
      </div>
    )
  );
}

function showWarnings({ warnings }: BackupJob) {
  if (!warnings?.length) return;
  const children = warnings.map((text) => (
    <Text key={text} size="sm" mb="xs">
      {text}
    </Text>
  ));
  modals.open({ title: "Done, with warnings", children });
}

function RestoreForm({ backup, collections }: Props) {
  const [, navigate] = useLocation();
  const [source, setSource] = useState(collections[0]);
  async function restore({ new_name, replace, pause_expiry }: Record<string, string>) {
    const { result } = await request<BackupJob>(
      "POST",
      `/backups/${encodeURIComponent(backup)}/restore?wait=true`,
      {
        collection: source,
        new_name,
        replace: Boolean(replace),
        pause_expiry: Boolean(pause_expiry),
      },
    );
    navigate(collectionPath(new_name));
    return result;
  }
  return (
    <ActionForm label="Restore" action={restore} onSuccess={showWarnings}>
      <NativeSelect
        label="Collection"
        data={collections}
        value={source}
        onChange={(event) => setSource(event.target.value)}
      />
      <TextInput
        key={source}
        name="new_name"
        label="Restore as"
        defaultValue={source}
        required
        data-autofocus
      />
      <Checkbox
        name="replace"
        label="Replace an existing collection of that name"
        description="Its current points are lost."
      />
      <Checkbox
        name="pause_expiry"
        label="Pause expiry"
        description="Keeps the points that have expired since the backup."
      />
      <RestoreProgress backup={backup} />
    </ActionForm>
  );
}

export function RestoreButton(props: Props) {
  const open = () =>
    modals.open({ title: "Restore a backup", children: <RestoreForm {...props} /> });
  return (
    <Button variant="subtle" size="compact-xs" onClick={open}>
      Restore
    </Button>
  );
}
