import { Button, Group, Stack, Text } from "@mantine/core";
import { modals } from "@mantine/modals";
import { useMutation } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { queryClient } from "../api/queries";
import { ErrorAlert } from "./states";

interface Props<Result = unknown> {
  /** The text of the submit button. */
  label: string;
  danger?: boolean;
  action: (fields: Record<string, string>) => Promise<Result>;
  /** Runs after the dialog has closed. */
  onSuccess?: (result: Result) => void;
  children: ReactNode;
}

/** The body of a dialog that runs `action`. It shows errors and closes on success. */
export function ActionForm<Result>({ label, danger, action, onSuccess, children }: Props<Result>) {
  const submit = useMutation({
    mutationFn: (form: FormData) => action(Object.fromEntries(form) as Record<string, string>),
    onSuccess: (result) => {
      modals.closeAll();
      onSuccess?.(result);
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

/** Opens a dialog with a form of `fields`. */
export function openForm(title: string, fields: ReactNode, form: Omit<Props, "children">) {
  modals.open({ title, children: <ActionForm {...form}>{fields}</ActionForm> });
}

/** Asks for confirmation before it runs `action`. */
export function confirm(title: string, text: string, form: Omit<Props, "children">) {
  openForm(title, <Text size="sm">{text}</Text>, form);
}
