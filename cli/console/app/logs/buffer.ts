// Merges the logs of several containers by time, within a bounded amount of memory.

import { printable } from "../lib/format";

export const MAX_LINES = 10_000;
const MAX_LINE_LENGTH = 4000;
const COLOUR = /␛\[[\d;]*m/g;

export interface LogLine {
  id: number;
  time: string;
  source: string;
  text: string;
}

export class LogBuffer {
  private lines: LogLine[] = [];
  private added: LogLine[] = [];
  private lastId = 0;
  /** For each source, the time of its last line and how many lines had that time. */
  private readonly positions = new Map<string, { time: string; lines: number }>();

  /** Returns where a new stream of the source must start, and the function for its lines, which skips those that it repeats. */
  resume(source: string): { sinceTime?: string; onLine: (line: string) => void } {
    const known = { time: "", lines: 0, ...this.positions.get(source) };
    let isCaughtUp = false;
    const onLine = (line: string): void => {
      const stamp = /^([\dT:-]{19})\.?(\d*)Z ?/.exec(line);
      const last = this.positions.get(source);
      const time = stamp ? `${stamp[1] ?? ""}.${(stamp[2] ?? "").padEnd(9, "0")}Z` : (last?.time ?? "");
      isCaughtUp ||= time > known.time || (time === known.time && known.lines-- === 0);
      if (!isCaughtUp) return;
      this.positions.set(source, { time, lines: last?.time === time ? last.lines + 1 : 1 });
      this.append(source, line.slice(stamp?.[0].length));
    };
    return { sinceTime: known.time ? `${known.time.slice(0, 19)}Z` : undefined, onLine };
  }

  /** Adds text after the source's last line. */
  append(source: string, line: string): void {
    const short = line.length > MAX_LINE_LENGTH ? `${line.slice(0, MAX_LINE_LENGTH)}…` : line;
    const text = printable(short.replace(/\r$/, "")).replace(COLOUR, "");
    this.added.push({ id: ++this.lastId, time: this.positions.get(source)?.time ?? "", source, text });
    if (this.added.length >= MAX_LINES) this.read();
  }

  /** Returns the same array for as long as nothing is added. */
  read(): LogLine[] {
    if (this.added.length > 0) {
      this.lines = [...this.lines, ...this.added]
        .sort((a, b) => Number(a.time > b.time) - Number(a.time < b.time))
        .slice(-MAX_LINES);
      this.added = [];
    }
    return this.lines;
  }
}
