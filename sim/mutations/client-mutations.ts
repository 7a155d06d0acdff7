/** Bugs of the client library: what it asks members for, and whom it gives the answers. */
import type { ClientError } from "../../src/client/client-error.ts";
import { ReopenedStream } from "../../src/client/tools/reopened-stream.ts";
import { type StreamWatch, WatchStream } from "../../src/client/tools/watch-stream.ts";
import type { WatchResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { wrap } from "../world/wrap.ts";
import type { Mutation } from "./mutation.ts";

export const clientMutations = {
  "given-up-in-vain": {
    what: "a client's stream that is given up before it is open goes on for ever, and keeps its lease alive",
    hints: { faults: ["moveLeader"] },
    plant: () =>
      wrap(ReopenedStream.prototype, "close", function (this: ReopenedStream<unknown, unknown>, close) {
        if (this.isOpen) close.call(this);
      }),
  },
  "answer-to-another-watch": {
    what: "the answer to a watch that a client has given up meanwhile is taken for that to its next one",
    hints: { faults: ["moveLeader"] },
    plant: () => {
      const places = new WeakMap<StreamWatch, Place>();
      /** Of the watch that was given up last on a stream. */
      const left = new WeakMap<WatchStream, Place>();
      const undos = [
        wrap(WatchStream.prototype, "add", function (this: WatchStream, add, watch) {
          const place = left.get(this) ?? new Place();
          places.set(watch, place);
          place.watch = watch;
          if (!left.delete(this)) add.call(this, place);
        }),
        wrap(WatchStream.prototype, "cancel", function (this: WatchStream, cancel, watch) {
          const place = places.get(watch);
          if (place === undefined) return;
          if (place.isCreated) cancel.call(this, place);
          else left.set(this, place);
        }),
      ];
      return () => undos.forEach((undo) => undo());
    },
  },
} as const satisfies Record<string, Mutation>;

/** What the stream takes for a watch, whoever is behind it. */
class Place implements StreamWatch {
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
