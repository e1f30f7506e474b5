// Formats numbers, times and untrusted text.

export function count(value: number): string {
  return value.toLocaleString("en");
}

export function counted(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

function rounded(value: number): string {
  return value.toLocaleString("en", { maximumFractionDigits: value < 100 ? 1 : 0 });
}

export function bytes(value: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), units.length - 1);
  return `${rounded(value / 1024 ** power)} ${units[power] ?? ""}`;
}

export function cpu(millicores: number): string {
  return millicores < 1000 ? `${rounded(millicores)}m` : `${rounded(millicores / 1000)} CPU`;
}

/** Such as "5 minutes ago" or "in 300 days". */
export function relativeTime(time: string): string {
  const seconds = (Date.parse(time) - Date.now()) / 1000;
  const units = [
    ["year", 31_536_000],
    ["day", 86_400],
    ["hour", 3600],
    ["minute", 60],
  ] as const;
  const unit = units.find(([, length]) => Math.abs(seconds) >= 2 * length);
  return unit ? new Intl.RelativeTimeFormat("en").format(Math.trunc(seconds / unit[1]), unit[0]) : "just now";
}

/** Makes visible the characters that would hide or reorder text, such as an escape (␛) or a direction override. */
export function printable(text: string): string {
  return text.replace(/(?![\n\t])[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, (character) => {
    const code = character.charCodeAt(0);
    return code < 0x20 ? String.fromCharCode(0x2400 + code) : "\ufffd";
  });
}
