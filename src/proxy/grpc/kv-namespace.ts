/** Adds the namespace to the keys of a KV request and removes it from a response, in steps and with no object kept per key. */
import type { Steps, WorkMeter } from "../../base/steps.ts";
import * as rpc from "../../wire/gen/etcdserverpb/rpc.ts";
import { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { methodTypes } from "../../wire/gen/schema.ts";
import { WireReader, WireType } from "../../wire/hot/wire-reader.ts";
import { MessageBuilder } from "../../wire/message-builder.ts";
import { messageType, type MessageType } from "../../wire/message-type.ts";
import { messageBytes } from "./messages.ts";
import type { Namespace } from "./namespace.ts";

type Rewriter = (bytes: Uint8Array) => Uint8Array;

/** Work units for decoding and encoding one small message with the generated codecs. */
const rewriteUnits = 4;

/** @throws {EtcdError} `emptyKey`. */
export function prefixKeys(
  namespace: Namespace,
  path: string,
  request: Uint8Array,
  meter: WorkMeter,
): Steps<Uint8Array> {
  return rewrite(methodTypes[path][0], request, meter, {
    "etcdserverpb.Compare": rewriter(rpc.Compare, (compare) => ({ ...compare, ...namespace.watchRange(compare) })),
    "etcdserverpb.RangeRequest": rewriter(rpc.RangeRequest, (range) => namespace.range(range)),
    "etcdserverpb.PutRequest": rewriter(rpc.PutRequest, (put) => namespace.put(put)),
    "etcdserverpb.DeleteRangeRequest": rewriter(rpc.DeleteRangeRequest, (range) => namespace.range(range)),
  });
}

export function stripKeys(
  namespace: Namespace,
  path: string,
  response: Uint8Array,
  meter: WorkMeter,
): Steps<Uint8Array> {
  return rewrite(methodTypes[path][1], response, meter, {
    "mvccpb.KeyValue": rewriter(KeyValue, (kv) => namespace.stripped(kv)),
  });
}

function rewriter<Message>(codec: rpc.MessageFns<Message>, change: (message: Message) => Message): Rewriter {
  return (bytes) => messageBytes(codec, change(codec.decode(bytes)));
}

/** Copies a message, and passes the embedded messages of the given types through their rewriters. */
function* rewrite(
  typeName: string,
  bytes: Uint8Array,
  meter: WorkMeter,
  rewriters: Readonly<Record<string, Rewriter>>,
): Steps<Uint8Array> {
  if (typeName in rewriters) return rewriters[typeName](bytes);
  const reader = new WireReader(bytes);
  const output = new MessageBuilder(bytes.length);
  function* copy(type: MessageType): Steps<void> {
    while (reader.hasMore) {
      const before = reader.at;
      const tag = reader.tag();
      const field = type.byNumber.get(tag >>> 3);
      if (field === undefined) reader.skip(tag);
      else if ((tag & 7) === WireType.Varint) output.varintField(field.number, reader.bigUint64());
      else if (field.kind !== "message") output.bytesField(field.number, reader.view());
      else if (field.type.name in rewriters) output.bytesField(field.number, rewriters[field.type.name](reader.view()));
      else {
        const outer = reader.enter();
        const start = output.beginMessage(field.number);
        yield* copy(field.type);
        output.endMessage(start);
        reader.leave(outer);
      }
      if (meter.spend(rewriteUnits + ((reader.at - before) >>> 10))) yield;
    }
  }
  yield* copy(messageType(typeName));
  return output.bytes;
}
