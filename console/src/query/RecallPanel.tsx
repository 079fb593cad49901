import { Alert, Button, NativeSelect, Table, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useEffect, useRef, useState } from "react";

import { parseObject } from "../api/json";
import type { CollectionProps } from "../api/types";
import { Panel } from "../components/Panel";
import { ErrorAlert } from "../components/states";
import { formatSeconds, plural } from "../format";
import { measureRecall, type RecallReport } from "./recall";

const percent = (fraction: number) => `${Number((100 * fraction).toFixed(1))}%`;

function suggestEf({ isScan, measurements }: RecallReport, target: number) {
  if (isScan) return "Every shard scans these points, so results are exact with any hnsw_ef.";
  const enough = measurements.find(({ recall }) => recall >= target);
  return enough
    ? `Suggested: "params": {"hnsw_ef": ${enough.ef}}, which reached ${percent(enough.recall)}.`
    : `No hnsw_ef reached ${percent(target)}. Use exact search, or raise m and ef_construct.`;
}

function Report({ report, target }: { report: RecallReport; target: number }) {
  const rows = report.measurements.map(({ ef, recall, seconds }) => [
    ef,
    percent(recall),
    formatSeconds(seconds),
  ]);
  return (
    <>
      <Alert role="status" p="sm">
        {suggestEf(report, target)}
      </Alert>
      <Table
        data={{
          head: ["hnsw_ef", `Recall@${report.k}`, "Median time"],
          body: [...rows, ["exact", "100%", formatSeconds(report.exactSeconds)]],
          caption: `Estimated from ${plural(report.queryCount, "random point")}`,
        }}
      />
    </>
  );
}

/** `body` is the text in the query editor. */
export function RecallPanel({ name, collection, body }: CollectionProps & { body: string }) {
  const [target, setTarget] = useState(0.99);
  const [step, setStep] = useState("");
  const abort = useRef<AbortController>(null);
  useEffect(() => () => abort.current?.abort(), []);
  const measure = useMutation({
    mutationFn: async () => {
      abort.current = new AbortController();
      setStep("Sampling points");
      const query = parseObject(body, "The query");
      return measureRecall(name, collection, query, abort.current.signal, setStep);
    },
  });
  function cancel() {
    abort.current?.abort();
    measure.reset();
  }
  const actions = (
    <>
      <NativeSelect
        size="xs"
        aria-label="Target recall"
        data={[0.9, 0.95, 0.99].map((x) => ({ value: `${x}`, label: `Target ${percent(x)}` }))}
        value={target}
        onChange={(event) => setTarget(Number(event.target.value))}
      />
      <Button
        size="xs"
        variant="light"
        onClick={measure.isPending ? cancel : () => measure.mutate()}
      >
        {measure.isPending ? "Cancel" : "Measure recall"}
      </Button>
    </>
  );
  return (
    <Panel title="Recall" actions={actions}>
      <ErrorAlert error={measure.error} />
      {measure.data ? (
        <Report report={measure.data} target={target} />
      ) : (
        <Text size="sm" c="dimmed" role="status">
          {measure.isPending
            ? `${step}…`
            : "Compares approximate with exact search for a sample of your points, using the " +
              "vector field, filter and limit of the query above. Exact searches read every " +
              "matching point."}
        </Text>
      )}
    </Panel>
  );
}
