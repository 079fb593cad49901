import { Button, Group, Table, TextInput } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { collectionPath, download, get, send } from "../api/client";
import type { CollectionProps, Tenant } from "../api/types";
import { DeleteButton } from "../components/DeleteButton";
import { Panel } from "../components/Panel";
import { Empty, ErrorAlert, QueryResult } from "../components/states";
import { formatBytes, formatCount, plural, truncate } from "../format";

const PAGE_SIZE = 20;

export function Tenants({ name }: CollectionProps) {
  // The first name of each page up to the current one.
  const [offsets, setOffsets] = useState([""]);
  const path = `${collectionPath(name)}/tenants`;
  const pathOf = (tenant: Tenant) => `${path}/${encodeURIComponent(tenant.name)}`;
  const query = useQuery({
    queryKey: ["tenants", name, offsets.at(-1)],
    queryFn: () =>
      get<{ tenants: Tenant[]; next_page_offset: string | null }>(
        `${path}?limit=${PAGE_SIZE}&offset=${encodeURIComponent(offsets.at(-1) ?? "")}`,
      ),
  });
  const save = useMutation({
    mutationFn: (tenant: Tenant) => download(`${pathOf(tenant)}/export`, `${tenant.name}.jsonl`),
  });
  const next = query.data?.next_page_offset;
  const button = { variant: "default", size: "xs" };
  const actions = (
    <>
      <TextInput
        size="xs"
        aria-label="Start at name"
        placeholder="Start at name"
        onChange={(event) => setOffsets([event.target.value])}
      />
      <Button
        {...button}
        disabled={offsets.length < 2}
        onClick={() => setOffsets(offsets.slice(0, -1))}
      >
        Previous
      </Button>
      <Button {...button} disabled={!next} onClick={() => next && setOffsets([...offsets, next])}>
        Next
      </Button>
    </>
  );
  const row = (tenant: Tenant) => [
    truncate(tenant.name, 60),
    formatCount(tenant.points_count),
    formatBytes(tenant.size_bytes),
    <Group key="actions" gap="xs">
      <Button variant="subtle" size="compact-xs" onClick={() => save.mutate(tenant)}>
        Export
      </Button>
      <DeleteButton
        what={`tenant ${tenant.name}`}
        consequence={`This permanently deletes ${plural(tenant.points_count, "point")}.`}
        action={() => send("DELETE", pathOf(tenant))}
      />
    </Group>,
  ];
  return (
    <Panel title="Tenants" actions={actions}>
      <ErrorAlert error={save.error} />
      <QueryResult query={query}>
        {({ tenants }) =>
          tenants.length > 0 ? (
            <Table
              highlightOnHover
              data={{ head: ["Name", "Points", "Size", "Actions"], body: tenants.map(row) }}
            />
          ) : (
            <Empty title="No tenants">A tenant appears when a write names it in shard_key.</Empty>
          )
        }
      </QueryResult>
    </Panel>
  );
}
