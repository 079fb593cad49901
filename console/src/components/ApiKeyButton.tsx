import { Button, Modal, PasswordInput, Stack } from "@mantine/core";
import { useWindowEvent } from "@mantine/hooks";
import { type FormEvent, useState } from "react";

import { apiKey, UNAUTHORIZED_EVENT } from "../api/client";
import { queryClient } from "../api/queries";

/** Opens a dialog for the API key. The dialog also opens when a request fails with 401. */
export function ApiKeyButton() {
  const [isOpen, setOpen] = useState(false);
  const [wasRejected, setRejected] = useState(false);
  useWindowEvent(UNAUTHORIZED_EVENT, () => {
    setRejected(apiKey.get() !== "");
    setOpen(true);
  });

  function save(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    apiKey.set(String(new FormData(event.currentTarget).get("key")).trim());
    setRejected(false);
    setOpen(false);
    // Discard the responses that were cached with the previous key.
    void queryClient.resetQueries();
  }

  return (
    <>
      <Button variant="default" size="xs" onClick={() => setOpen(true)}>
        API key
      </Button>
      <Modal title="Enter an API key" opened={isOpen} onClose={() => setOpen(false)} zIndex={300}>
        <form onSubmit={save}>
          <Stack>
            <PasswordInput
              name="key"
              label="Key"
              description="Kept until you close this tab. Save an empty key to sign out."
              error={wasRejected && "The server rejected the key."}
              pattern="[ -~]*"
              title="Printable ASCII characters"
              autoComplete="off"
              data-autofocus
            />
            <Button type="submit">Save</Button>
          </Stack>
        </form>
      </Modal>
    </>
  );
}
