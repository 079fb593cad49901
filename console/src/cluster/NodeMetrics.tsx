import { Box, SimpleGrid } from "@mantine/core";

import { Line, PALETTE } from "../components/charts";
import { Stat } from "../components/Panel";
import { ErrorAlert } from "../components/states";
import { formatBytes, formatNumber, formatSeconds } from "../format";
import { latencyQuantile, type MetricsScrape, requestRate, useScrapes } from "./metrics";

type Series = { x: number; y: number | undefined }[];

function Trend(props: {
  label: string;
  series: Series;
  format: (value: number) => string;
  note?: string;
}) {
  const { label, series, format, note } = props;
  const latest = series.at(-1)?.y;
  const color = PALETTE[0];
  return (
    <Stat label={label} value={latest === undefined ? "–" : format(latest)} note={note}>
      <Box h={44} mt={4}>
        <Line
          aria-label={`${label}, last two minutes`}
          data={{
            datasets: [
              {
                data: series.map(({ x, y }) => ({ x, y: y ?? NaN })),
                borderColor: color,
                backgroundColor: `${color}22`,
                borderWidth: 1.5,
                pointRadius: 0,
                fill: true,
              },
            ],
          }}
          options={{
            events: [],
            scales: {
              x: { type: "linear", display: false, bounds: "data" },
              y: { display: false, min: 0, grace: "10%" },
            },
          }}
        />
      </Box>
    </Stat>
  );
}

/** The load on the node that serves the console. */
export function NodeMetrics({ nodeId }: { nodeId: number }) {
  const { data: scrapes = [], error } = useScrapes();
  if (error && scrapes.length === 0) return <ErrorAlert error={error} note="(/metrics)" />;

  const gauge = (name: string): Series =>
    scrapes.map(({ timeMs, gauges }) => ({ x: timeMs, y: gauges.get(name) }));
  const change = (
    derive: (before: MetricsScrape, after: MetricsScrape) => number | undefined,
  ): Series =>
    scrapes.slice(1).map((after, i) => ({ x: after.timeMs, y: derive(scrapes[i], after) }));
  const median = change((before, after) => latencyQuantile(before, after, 0.5)).at(-1)?.y;
  const memoryLimit = gauge("vectron_memory_limit_bytes").at(-1)?.y;
  return (
    <SimpleGrid cols={{ base: 2, md: 4 }} opacity={error ? 0.5 : 1}>
      <Trend
        label={`Requests to node ${nodeId}`}
        series={change(requestRate)}
        format={formatNumber}
        note="per second"
      />
      <Trend
        label={`Latency of node ${nodeId}`}
        series={change((before, after) => latencyQuantile(before, after, 0.99))}
        format={formatSeconds}
        note={median === undefined ? "no requests" : `p99, median ${formatSeconds(median)}`}
      />
      <Trend
        label={`Memory of node ${nodeId}`}
        series={gauge("vectron_memory_used_bytes")}
        format={formatBytes}
        note={memoryLimit ? `of ${formatBytes(memoryLimit)}` : undefined}
      />
      <Trend
        label={`Disk of node ${nodeId}`}
        series={gauge("vectron_disk_free_bytes")}
        format={formatBytes}
        note="free"
      />
    </SimpleGrid>
  );
}
