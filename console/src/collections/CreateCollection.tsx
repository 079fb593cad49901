import { Checkbox, Group, NativeSelect, TextInput } from "@mantine/core";
import { useLocation } from "wouter";

import { collectionPath, send } from "../api/client";
import { ActionForm } from "../components/ActionForm";

export function CreateCollection() {
  const [, navigate] = useLocation();
  async function create(fields: Record<string, string>) {
    const { name, size, distance, shards, replicas, ttl, multitenant } = fields;
    await send("PUT", collectionPath(name), {
      vectors: { size: Number(size), distance },
      shard_number: shards ? Number(shards) : undefined,
      replication_factor: replicas ? Number(replicas) : undefined,
      sharding_method: multitenant ? "custom" : undefined,
      expiry: ttl ? { ttl_seconds: Number(ttl) } : undefined,
    });
    navigate(collectionPath(name));
  }
  const count = { type: "number", min: 1 };
  return (
    <ActionForm label="Create" action={create}>
      <TextInput name="name" label="Name" required autoComplete="off" data-autofocus />
      <Group grow>
        <TextInput {...count} name="size" label="Dimension" placeholder="768" required />
        <NativeSelect
          name="distance"
          label="Distance"
          data={["Cosine", "Dot", "Euclid", "Manhattan"]}
        />
      </Group>
      <Group grow>
        <TextInput {...count} name="shards" label="Shards" placeholder="Automatic" />
        <TextInput {...count} name="replicas" label="Replicas" placeholder="Server default" />
      </Group>
      <TextInput {...count} name="ttl" label="Points expire after (seconds)" placeholder="Never" />
      <Checkbox
        name="multitenant"
        label="Multi-tenant"
        description="Every point belongs to a tenant, which requests name in shard_key."
      />
    </ActionForm>
  );
}
