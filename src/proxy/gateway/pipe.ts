/** Copies data between two connections in both directions, with backpressure. */
import { copyBytes } from "../../base/bytes.ts";
import type { Connection } from "../../platform/network.ts";

/**
 * Pipes the connections into each other until both have ended. If either closes, the other is destroyed.
 *
 * @param one - must be paused.
 * @param closed - called once, when both are closed.
 */
export function joinConnections(one: Connection, other: Connection, closed: () => void): void {
  let open = 2;
  const onClosed = (): void => {
    open--;
    if (open === 0) closed();
  };
  forward(one, other, onClosed);
  forward(other, one, onClosed);
  one.resume();
}

function forward(source: Connection, target: Connection, onClosed: () => void): void {
  source.setHandlers({
    data(chunk) {
      // The chunk's buffer is reused, so bytes that the kernel does not accept immediately would be overwritten.
      if (!target.write(copyBytes(chunk))) source.pause();
    },
    end: () => target.end(),
    // `target` is the source of the data that is written to this connection.
    drained: () => target.resume(),
    closed() {
      target.destroy();
      onClosed();
    },
  });
}
