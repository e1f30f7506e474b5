// Shows how full a node or the cluster is.

import type { JSX } from "preact";
import type { Usage } from "../api/operations";
import type { Totals } from "../api/window";
import { bytes, count, cpu } from "../lib/format";

interface MeterProps {
  label: string;
  value: number | undefined;
  total: number;
  isProgress?: boolean;
}

export function Meter({ label, value, total, isProgress }: MeterProps): JSX.Element {
  if (value === undefined || total === 0) return <span class="muted">–</span>;
  const percent = Math.round((100 * value) / total);
  const tone = isProgress || percent < 80 ? "" : percent < 95 ? "warning" : "bad";
  return (
    <span class={`meter ${tone}`} role="meter" aria-label={label} aria-valuenow={Math.min(percent, 100)}>
      <span class="track">
        <span style={{ width: `${Math.min(percent, 100)}%` }} />
      </span>
      {percent}%
    </span>
  );
}

export function Gauge({ format = count, ...meter }: MeterProps & { format?: (value: number) => string }): JSX.Element {
  return (
    <div>
      <div class="spread">
        {meter.label}
        {meter.value !== undefined && (
          <span class="muted">
            {format(meter.value)} of {format(meter.total)}
          </span>
        )}
      </div>
      <Meter {...meter} />
    </div>
  );
}

export function Capacity({
  allocatable,
  requested,
  used,
}: {
  allocatable: Totals;
  requested?: Totals;
  used?: Usage | null;
}): JSX.Element {
  return (
    <div class="columns">
      <div class="stack">
        <Gauge label="CPU requested" value={requested?.milliCpu} total={allocatable.milliCpu} format={cpu} />
        <Gauge label="CPU used" value={used?.milliCpu} total={allocatable.milliCpu} format={cpu} />
      </div>
      <div class="stack">
        <Gauge label="Memory requested" value={requested?.memory} total={allocatable.memory} format={bytes} />
        <Gauge label="Memory used" value={used?.memory} total={allocatable.memory} format={bytes} />
      </div>
      <Gauge label="Pods" value={requested?.pods} total={allocatable.pods} />
    </div>
  );
}
