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
  /** May return `warnings`, which are shown after its success. */
  action: (fields: Record<string, string>) => Promise<Response | { warnings?: string[] } | void>;
  children: ReactNode;
}

/** The body of a dialog that runs `action`. It shows errors and closes on success. */
export function ActionForm({ label, danger, action, children }: Props) {
  const submit = useMutation({
    mutationFn: (form: FormData) => action(Object.fromEntries(form) as Record<string, string>),
    onSuccess: (result) => {
      modals.closeAll();
      if (result && "warnings" in result && result.warnings?.length) {
        const children = result.warnings.map((text) => (
          <Text key={text} size="sm" mb="xs">
            {text}
          </Text>
        ));
        modals.open({ title: "Done, with warnings", children });
      }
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
