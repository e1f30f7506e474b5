// Reads the log of one container into the buffer, across restarts and lost connections. It shows only its errors.

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { ApiError } from "../api/http";
import { objectPath } from "../api/kinds";
import { openStream } from "../api/live";
import type { ContainerStatus, Reference } from "../api/objects";
import { Alert } from "../components/states";
import { withQuery } from "../lib/urls";
import type { LogBuffer } from "./buffer";

const TAIL_LINES = 1000;
const RESUME_MS = 2000;
/** The server's answer to a log that is too fast. */
const TOO_LARGE = 413;

export function Follower({
  pod,
  status,
  previous,
  buffer,
}: {
  pod: Reference;
  status: ContainerStatus;
  previous: boolean;
  buffer: LogBuffer;
}): JSX.Element {
  const [error, setError] = useState<ApiError>();
  const { name: container, restartCount } = status;
  const source = `${pod.name}/${container}`;
  const log = `${objectPath(pod)}/log`;
  const follow = !previous && !!status.state?.running;
  useEffect(() => {
    let timer: number | undefined;
    function open(tailLines: number): () => void {
      const { sinceTime, onLine } = buffer.resume(source);
      setError(undefined);
      return openStream({
        path: withQuery(log, { container, previous, follow, sinceTime, tailLines, timestamps: true }),
        format: "log",
        onLine,
        onEnd,
      });
    }
    function onEnd(failure?: ApiError): void {
      const isTooFast = failure?.code === TOO_LARGE;
      if (isTooFast)
        buffer.append(
          source,
          "[The log is too fast for the console, which skips ahead. `xebec logs` shows every line.]",
        );
      else setError(failure);
      if (follow || failure)
        timer = window.setTimeout(
          () => (close = open(isTooFast ? 20 : TAIL_LINES)),
          isTooFast ? RESUME_MS : (failure?.retryMs ?? RESUME_MS),
        );
    }
    let close = open(TAIL_LINES);
    return () => {
      close();
      clearTimeout(timer);
    };
  }, [buffer, source, log, container, previous, follow, restartCount]);
  return <Alert message={error && `${source}: ${error.message}`} />;
}
