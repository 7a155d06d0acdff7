/** Bugs in the client library's streams and in how it routes their responses. */
import type { ClientError } from "../../src/client/client-error.ts";
import { ReopenedStream } from "../../src/client/tools/reopened-stream.ts";
import { type StreamWatch, WatchStream } from "../../src/client/tools/watch-stream.ts";
import type { WatchResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { wrap } from "../world/wrap.ts";
import type { Mutation } from "./mutation.ts";

export const clientMutations = {
  "given-up-in-vain": {
    description: "a client stream that is closed before it has opened keeps running, and keeps its lease alive",
    hints: { faults: ["moveLeader"] },
    install: () =>
      wrap(ReopenedStream.prototype, "close", function (this: ReopenedStream<unknown, unknown>, close) {
        if (this.isOpen) close.call(this);
      }),
  },
  "answer-to-another-watch": {
    description: "the responses for a cancelled watch are delivered to the client's next watch",
    hints: { faults: ["moveLeader"] },
    install: () => {
      const slots = new WeakMap<StreamWatch, WatchSlot>();
      /** The slot of the watch that was last cancelled on each stream. */
      const abandoned = new WeakMap<WatchStream, WatchSlot>();
      const undos = [
        wrap(WatchStream.prototype, "add", function (this: WatchStream, add, watch) {
          const slot = abandoned.get(this) ?? new WatchSlot();
          slots.set(watch, slot);
          slot.watch = watch;
          if (!abandoned.delete(this)) add.call(this, slot);
        }),
        wrap(WatchStream.prototype, "cancel", function (this: WatchStream, cancel, watch) {
          const slot = slots.get(watch);
          if (slot === undefined) return;
          if (slot.isCreated) cancel.call(this, slot);
          else abandoned.set(this, slot);
        }),
      ];
      return () => undos.forEach((undo) => undo());
    },
  },
} as const satisfies Record<string, Mutation>;

/** Stands in for a watch in the stream, so that the mutation can swap the real watch. */
class WatchSlot implements StreamWatch {
  watch: StreamWatch | undefined;
  isCreated = false;

  get request(): StreamWatch["request"] {
    return this.watch?.request ?? {};
  }

  response(response: WatchResponse): void {
    this.isCreated = true;
    this.watch?.response(response);
  }

  failed(error: ClientError): void {
    this.watch?.failed(error);
  }
}
