import { Button, Group, Stack, Text } from "@mantine/core";
import { modals } from "@mantine/modals";
import { useMutation } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { queryClient } from "../api/queries";
import { ErrorAlert } from "./states";

interface Props {
  /** The text of the submit button. */
  label: string;
  danger?: boolean;
  action: (fields: Record<string, string>) => Promise<unknown>;
  children: ReactNode;
}

/** The body of a dialog that runs `action`. It shows errors and closes on success. */
export function ActionForm({ label, danger, action, children }: Props) {
  const submit = useMutation({
    mutationFn: (form: FormData) => action(Object.fromEntries(form) as Record<string, string>),
    onSuccess: () => {
      modals.closeAll();
      void queryClient.invalidateQueries();
    },
  });
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        submit.mutate(new FormData(event.currentTarget));
      }}
    >
      <Stack>
        {children}
        <ErrorAlert error={submit.error} />
        <Group justify="flex-end">
          <Button variant="default" onClick={() => modals.closeAll()}>
            Cancel
          </Button>
          <Button type="submit" color={danger ? "red" : undefined} loading={submit.isPending}>
            {label}
          </Button>
        </Group>
      </Stack>
    </form>
  );
}

/** Asks for confirmation before it runs `action`. */
export function confirm(title: string, text: string, form: Omit<Props, "children">) {
  modals.open({
    title,
    children: (
      <ActionForm {...form}>
        <Text size="sm">{text}</Text>
      </ActionForm>
    ),
  });
}
