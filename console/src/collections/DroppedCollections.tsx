import { Button, Group, Table, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";

import { collectionPath, get, send } from "../api/client";
import { pollEvery } from "../api/queries";
import { confirm, openForm } from "../components/ActionForm";
import { Panel } from "../components/Panel";
import { formatBytes, formatCount, formatTime } from "../format";

interface Dropped {
  name: string;
  id: number;
  dropped_at: string;
  purge_at: string;
  points_count: number;
  size_bytes: number;
}

const COLUMNS = ["Name", "Points", "Size", "Dropped (UTC)", "Kept until (UTC)", ""];

function Actions({ name, id }: Dropped) {
  const undelete = () =>
    openForm(
      `Undelete ${name}`,
      <TextInput name="new_name" label="Name" defaultValue={name} required autoComplete="off" />,
      {
        label: "Undelete",
        action: ({ new_name }) =>
          send("POST", `${collectionPath(name)}/undelete`, { id, new_name }),
      },
    );
  const purge = () =>
    confirm(`Purge ${name}?`, "Its data is deleted permanently. Its backups remain.", {
      label: "Purge",
      danger: true,
      action: () => send("POST", `${collectionPath(name)}/purge`, { id }),
    });
  return (
    <Group gap="xs" wrap="nowrap">
      <Button variant="subtle" size="compact-xs" aria-label={`Undelete ${name}`} onClick={undelete}>
        Undelete
      </Button>
      <Button
        variant="subtle"
        size="compact-xs"
        color="red"
        aria-label={`Purge ${name}`}
        onClick={purge}
      >
        Purge
      </Button>
    </Group>
  );
}

/** Lists the collections that can be undeleted, newest first. It is hidden if there are none. */
export function DroppedCollections() {
  const { data } = useQuery({
    queryKey: ["dropped-collections"],
    queryFn: async () =>
      (await get<{ collections: Dropped[] }>("/dropped-collections")).collections.reverse(),
    refetchInterval: pollEvery(5000),
  });
  if (!data?.length) return null;
  const row = (dropped: Dropped) => [
    dropped.name,
    formatCount(dropped.points_count),
    formatBytes(dropped.size_bytes),
    formatTime(dropped.dropped_at),
    formatTime(dropped.purge_at),
    <Actions {...dropped} />,
  ];
  return (
    <Panel title="Dropped collections">
      <Table.ScrollContainer minWidth={600} type="native">
        <Table data={{ head: COLUMNS, body: data.map(row) }} />
      </Table.ScrollContainer>
    </Panel>
  );
}
