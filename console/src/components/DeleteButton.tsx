import { Button } from "@mantine/core";

/** The button that deletes a table's row. `what` names the row for screen readers. */
export const DeleteButton = ({ what, onClick }: { what: string; onClick: () => void }) => (
  <Button
    variant="subtle"
    size="compact-xs"
    color="red"
    aria-label={`Delete ${what}`}
    onClick={onClick}
  >
    Delete
  </Button>
);
