// Draws one series over time. Loaded on demand.

import uPlot from "uplot";

const HEIGHT = 140;
const MIN_SECONDS = 60;
const POWERS_OF_TWO = Array.from({ length: 50 }, (_, power) => 2 ** power);
const ROUND_NUMBERS = Array.from({ length: 10 }, (_, power) => [0.5, 1, 2].map((step) => step * 10 ** power)).flat();

export interface Chart {
  show: (seconds: number[], values: (number | null)[]) => void;
  destroy: () => void;
}

/** Takes its colours from the element's text, border and accent colours. */
export function createChart(element: HTMLElement, format: (value: number) => string, isBinary: boolean): Chart {
  const { color, borderColor, accentColor, fontFamily } = getComputedStyle(element);
  const axis = {
    stroke: color,
    font: `12px ${fontFamily}`,
    ticks: { show: false },
    grid: { stroke: borderColor, width: 1 },
  };
  const plot = new uPlot(
    {
      width: element.clientWidth,
      height: HEIGHT,
      legend: { show: false },
      cursor: { show: false },
      scales: {
        x: { range: ({ data: [[first = 0]] }) => [first, Math.max(first + MIN_SECONDS, Date.now() / 1000)] },
        y: { range: (_, __, max) => [0, Math.max(max * 1.25, 1)] },
      },
      axes: [
        { ...axis, size: 24, space: 90, grid: { show: false }, values: "{HH}:{mm}:{ss}" },
        {
          ...axis,
          size: 68,
          space: 22,
          incrs: isBinary ? POWERS_OF_TWO : ROUND_NUMBERS,
          values: (_, ticks) => ticks.map(format),
        },
      ],
      series: [
        {},
        {
          stroke: accentColor,
          fill: `color-mix(in srgb, ${accentColor} 12%, transparent)`,
          width: 2,
          points: { size: 4 },
        },
      ],
    },
    [[], []],
    element,
  );
  const resizes = new ResizeObserver(() => plot.setSize({ width: element.clientWidth, height: HEIGHT }));
  resizes.observe(element);
  return {
    show: (seconds, values) => plot.setData([seconds, values]),
    destroy: () => {
      resizes.disconnect();
      plot.destroy();
    },
  };
}
