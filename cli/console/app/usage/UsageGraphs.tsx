// Graphs of the CPU and memory that some pods use together. Masters keep no history, so the tab collects it.

import type { JSX } from "preact";
import { useCallback, useEffect, useRef } from "preact/hooks";
import { call, type Usage } from "../api/operations";
import { useLoad } from "../api/remote";
import { Card } from "../components/basics";
import { Loaded } from "../components/states";
import { bytes, cpu } from "../lib/format";
import { useStore } from "../lib/store";
import { isDark } from "../lib/theme";
import type { Chart } from "./chart";

const INTERVAL_SECONDS = 5;
const HISTORY_SECONDS = 3600;

interface Sample {
  time: number;
  usage: Usage | null;
}

const histories = new Map<string, Sample[]>();
const loadChart = (): Promise<typeof import("./chart")> => import("./chart");

function record(key: string, usage: Usage | null): Sample[] {
  const time = Date.now() / 1000;
  const isRecent = (sample: Sample): boolean => sample.time > time - HISTORY_SECONDS;
  for (const [other, samples] of histories) if (!samples.some(isRecent)) histories.delete(other);
  const samples = histories.get(key)?.filter(isRecent) ?? [];
  // No line is drawn across a time in which nothing was measured.
  if (time - (samples.at(-1)?.time ?? time) > 4 * INTERVAL_SECONDS) samples.push({ time: time - 1, usage: null });
  samples.push({ time, usage });
  histories.set(key, samples);
  return samples;
}

function Graph({
  title,
  samples,
  resource,
  format,
}: {
  title: string;
  samples: Sample[];
  resource: keyof Usage;
  format: (value: number) => string;
}): JSX.Element {
  const element = useRef<HTMLDivElement>(null);
  const chartRef = useRef<Chart>();
  const library = useLoad(loadChart).data;
  useEffect(() => {
    if (element.current) chartRef.current = library?.createChart(element.current, format, format === bytes);
    return () => chartRef.current?.destroy();
  }, [library, format]);
  useEffect(
    () =>
      chartRef.current?.show(
        samples.map(({ time }) => time),
        samples.map(({ usage }) => usage?.[resource] ?? null),
      ),
    [library, samples, resource],
  );
  const latest = samples.at(-1)?.usage;
  return (
    <Card title={title} actions={latest && <strong>{format(latest[resource])}</strong>}>
      <div class="chart" ref={element} role="img" aria-label={`${title} over time`} />
    </Card>
  );
}

export function UsageGraphs({
  namespace,
  selector,
  name,
}: {
  namespace: string;
  selector: string;
  name: string;
}): JSX.Element {
  const sample = useCallback(
    async () => record([namespace, name, selector].join("/"), await call("podUsage", { namespace, selector, name })),
    [namespace, selector, name],
  );
  const history = useLoad(sample, INTERVAL_SECONDS * 1000);
  const theme = useStore(isDark) ? "dark" : "light";
  if (!history.data?.some(({ usage }) => usage)) {
    return (
      <Card title="Usage">
        <Loaded remote={history}>{() => <p class="muted">No running container has reported its usage.</p>}</Loaded>
      </Card>
    );
  }
  return (
    <div class="columns" key={theme}>
      <Graph title="CPU" samples={history.data} resource="milliCpu" format={cpu} />
      <Graph title="Memory" samples={history.data} resource="memory" format={bytes} />
    </div>
  );
}
