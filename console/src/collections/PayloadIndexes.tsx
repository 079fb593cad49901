import { Button, NativeSelect, Table, Text, TextInput } from "@mantine/core";

import { collectionPath, send } from "../api/client";
import type { CollectionProps } from "../api/types";
import { openForm } from "../components/ActionForm";
import { DeleteButton } from "../components/DeleteButton";
import { Panel } from "../components/Panel";
import { formatCount } from "../format";

const TYPES = ["keyword", "integer", "float", "bool", "datetime", "text", "geo", "uuid"];

export function PayloadIndexes({ name, collection }: CollectionProps) {
  const path = `${collectionPath(name)}/index`;
  const create = () =>
    openForm(
      "New payload index",
      <>
        <TextInput
          name="field_name"
          label="Field"
          placeholder="color, or address.city"
          required
          data-autofocus
        />
        <NativeSelect name="field_schema" label="Type" data={TYPES} />
      </>,
      { label: "Create", action: (fields) => send("PUT", path, fields) },
    );
  const rows = Object.entries(collection.payload_schema).map(([field, index]) => [
    field,
    index.data_type,
    formatCount(index.points),
    <DeleteButton
      what={`index ${field}`}
      consequence="The payloads do not change."
      action={() => send("DELETE", `${path}/${encodeURIComponent(field)}`)}
    />,
  ]);
  return (
    <Panel
      title="Payload indexes"
      actions={
        <Button variant="default" size="xs" onClick={create}>
          New index
        </Button>
      }
    >
      {rows.length > 0 ? (
        <Table data={{ head: ["Field", "Type", "Points", ""], body: rows }} />
      ) : (
        <Text size="sm" c="dimmed">
          None. Filters work without an index, but an index makes them faster.
        </Text>
      )}
    </Panel>
  );
}
