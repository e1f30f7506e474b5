// A WebSocket to the console's server that notices when the server is gone.

import { checkSession, token } from "./http";

/** The server sends something every three seconds. */
const SILENCE_MS = 12_000;

type Outgoing = string | Uint8Array<ArrayBuffer>;

export class Socket {
  private readonly socket: WebSocket;
  private readonly unsent: Outgoing[] = [];
  private timer?: number;

  constructor(
    path: string,
    onMessage: (data: string | ArrayBuffer) => void,
    private readonly onLost: () => void,
  ) {
    this.socket = new WebSocket(location.origin.replace("http", "ws") + path, [
      "console.xebec.dev",
      `token.${token.get()}`,
    ]);
    this.socket.binaryType = "arraybuffer";
    this.socket.onopen = () => {
      for (const message of this.unsent.splice(0)) this.socket.send(message);
    };
    this.socket.onmessage = ({ data }: MessageEvent<string | ArrayBuffer>) => {
      this.expectMessage();
      if (data !== "") onMessage(data);
    };
    this.socket.onclose = () => this.lose();
    this.expectMessage();
  }

  send(message: Outgoing): void {
    if (this.socket.readyState === WebSocket.CONNECTING) this.unsent.push(message);
    if (this.socket.readyState === WebSocket.OPEN) this.socket.send(message);
  }

  close(): void {
    clearTimeout(this.timer);
    this.socket.onclose = null;
    this.socket.close();
  }

  private expectMessage(): void {
    clearTimeout(this.timer);
    this.timer = window.setTimeout(() => this.lose(), SILENCE_MS);
  }

  private lose(): void {
    this.close();
    void checkSession();
    this.onLost();
  }
}
