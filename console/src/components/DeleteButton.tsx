import { Button } from "@mantine/core";

import { confirm } from "./ActionForm";

interface Props {
  /** Names the row, such as "alias shoes". */
  what: string;
  consequence: string;
  action: () => Promise<unknown>;
}

/** Deletes a table's row after a confirmation. */
export const DeleteButton = ({ what, consequence, action }: Props) => (
  <Button
    variant="subtle"
    size="compact-xs"
    color="red"
    aria-label={`Delete ${what}`}
    onClick={() =>
      confirm(`Delete ${what}?`, consequence, { label: "Delete", danger: true, action })
    }
  >
    Delete
  </Button>
);
