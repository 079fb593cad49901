import { Button, Checkbox, Table, Text, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";

import { collectionPath, get, send } from "../api/client";
import type { Alias } from "../api/types";
import { openForm } from "../components/ActionForm";
import { DeleteButton } from "../components/DeleteButton";
import { Panel } from "../components/Panel";
import { QueryResult } from "../components/states";

const listAliases = async (prefix = "") =>
  (await get<{ aliases: Alias[] }>(`${prefix}/aliases`)).aliases;
const change = (actions: object[]) => send("POST", "/collections/aliases", { actions });

export function Aliases({ name }: { name: string }) {
  const query = useQuery({
    queryKey: ["aliases", name],
    queryFn: () => listAliases(collectionPath(name)),
  });
  async function add({ alias_name, move }: Record<string, string>) {
    const old = (await listAliases()).find((alias) => alias.alias_name === alias_name);
    if (old && !move)
      throw new Error(`This alias already names the collection ${old.collection_name}.`);
    const removal = old ? [{ delete_alias: { alias_name } }] : [];
    await change([...removal, { create_alias: { alias_name, collection_name: name } }]);
  }
  const create = () =>
    openForm(
      "New alias",
      <>
        <TextInput name="alias_name" label="Name" required autoComplete="off" data-autofocus />
        <Checkbox
          name="move"
          label="Take it from another collection"
          description="Its clients switch to this collection at once."
        />
      </>,
      { label: "Create", action: add },
    );
  const row = ({ alias_name }: Alias) => [
    alias_name,
    <DeleteButton
      what={`alias ${alias_name}`}
      consequence="Requests that use it will fail."
      action={() => change([{ delete_alias: { alias_name } }])}
    />,
  ];
  return (
    <Panel
      title="Aliases"
      actions={
        <Button variant="default" size="xs" onClick={create}>
          New alias
        </Button>
      }
    >
      <QueryResult query={query}>
        {(aliases) =>
          aliases.length > 0 ? (
            <Table data={{ head: ["Name", ""], body: aliases.map(row) }} />
          ) : (
            <Text size="sm" c="dimmed">
              None. An alias is a second name, which you can move to another collection.
            </Text>
          )
        }
      </QueryResult>
    </Panel>
  );
}
