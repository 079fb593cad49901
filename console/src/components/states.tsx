// Loading, error and empty states.

import { Alert, Center, Loader, Stack, Text } from "@mantine/core";
import type { UseQueryResult } from "@tanstack/react-query";
import type { ReactNode } from "react";

export const Loading = () => (
  <Center p="xl" role="status" aria-label="Loading">
    <Loader type="dots" />
  </Center>
);

export const ErrorAlert = ({ error, note }: { error: Error | null; note?: string }) =>
  error && (
    <Alert color="red" style={{ overflowWrap: "anywhere" }}>
      {error.message} {note}
    </Alert>
  );

export const Empty = ({ title, children }: { title: string; children?: ReactNode }) => (
  <Stack align="center" gap={4} p="xl" ta="center">
    <Text fw={600}>{title}</Text>
    <Text size="sm" c="dimmed" maw={520}>
      {children}
    </Text>
  </Stack>
);

/** Renders a query's data. If a refresh fails, the last data stays visible below the error. */
export function QueryResult<T>(props: {
  query: UseQueryResult<T>;
  children: (data: T) => ReactNode;
}) {
  const { data, error, dataUpdatedAt } = props.query;
  if (data === undefined) return error ? <ErrorAlert error={error} /> : <Loading />;
  const time = new Date(dataUpdatedAt).toLocaleTimeString();
  return (
    <Stack>
      <ErrorAlert error={error} note={`The data below is from ${time}.`} />
      {props.children(data)}
    </Stack>
  );
}
