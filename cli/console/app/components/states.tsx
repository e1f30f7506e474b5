// What a view shows instead of its content: loading, empty, forbidden, disconnected or failed.

import { CircleAlert, Inbox, Lock, Unplug } from "lucide-preact";
import type { ComponentChildren, JSX } from "preact";
import type { ApiError } from "../api/http";
import type { Remote } from "../api/remote";
import { printable } from "../lib/format";

export function Empty({
  icon = <Inbox />,
  title,
  children,
}: {
  icon?: JSX.Element;
  title: string;
  children?: ComponentChildren;
}): JSX.Element {
  return (
    <div class="empty">
      {icon}
      <strong>{title}</strong>
      {children && <p>{children}</p>}
    </div>
  );
}

export function Loading(): JSX.Element {
  return (
    <div class="loading" role="status" aria-label="Loading">
      <span />
      <span />
      <span />
    </div>
  );
}

export function Failure({ error }: { error: ApiError }): JSX.Element {
  const message = printable(error.message);
  if (error.code === 403)
    return (
      <Empty icon={<Lock />} title="You are not allowed to see this">
        {message}
      </Empty>
    );
  if (error.isOutage)
    return (
      <Empty icon={<Unplug />} title="Not available right now">
        {message}
      </Empty>
    );
  return (
    <Empty icon={<CircleAlert />} title="This could not be loaded">
      {message}
    </Empty>
  );
}

export function Loaded<T>({
  remote,
  children,
}: {
  remote: Remote<T>;
  children: (data: T) => ComponentChildren;
}): JSX.Element {
  if (remote.data !== undefined) return <>{children(remote.data)}</>;
  return remote.error ? <Failure error={remote.error} /> : <Loading />;
}

export function Alert({ message }: { message?: string }): JSX.Element | null {
  return message ? (
    <p class="notice bad" role="alert">
      {printable(message)}
    </p>
  ) : null;
}
