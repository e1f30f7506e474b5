// Streams of lines from the API, which share one WebSocket. `cli/src/commands/console/live.rs` has the protocol.

import { ApiError, token, type Status } from "./http";
import { Socket } from "./socket";

interface StreamOptions {
  path: string;
  format: "window" | "log";
  onLine: (line: string) => void;
  onEnd: (error?: ApiError) => void;
}

const streams = new Map<number, StreamOptions & { decoder: TextDecoder; partial: string }>();
let socket: Socket | undefined;
let lastId = 0;

function end(id: number, error?: ApiError): void {
  const stream = streams.get(id);
  streams.delete(id);
  if (stream?.partial && stream.format === "log" && !error) stream.onLine(stream.partial);
  stream?.onEnd(error);
}

function receive(data: string | ArrayBuffer): void {
  if (typeof data === "string") {
    const { id, error } = JSON.parse(data) as { id: number; error: Status | null };
    end(id, error ? new ApiError(error) : undefined);
    return;
  }
  const stream = streams.get(new DataView(data).getUint32(0));
  if (!stream) return;
  const lines = (stream.partial + stream.decoder.decode(new Uint8Array(data, 4), { stream: true })).split("\n");
  stream.partial = lines.pop() ?? "";
  for (const line of lines) stream.onLine(line);
}

function disconnect(): void {
  socket?.close();
  socket = undefined;
  for (const id of [...streams.keys()]) end(id, ApiError.unreachable());
}

token.subscribe(disconnect);

/** Returns the function that closes the stream. */
export function openStream(options: StreamOptions): () => void {
  const id = ++lastId;
  streams.set(id, { ...options, decoder: new TextDecoder(), partial: "" });
  socket ??= new Socket("/console/live", receive, disconnect);
  socket.send(JSON.stringify({ type: "open", id, path: options.path, format: options.format }));
  return () => {
    if (streams.delete(id)) socket?.send(JSON.stringify({ type: "close", id }));
  };
}
