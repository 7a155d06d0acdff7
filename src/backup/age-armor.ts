/** Decodes the ASCII armor of `age -a` as a stream. age authenticates the result, so the syntax is not checked. */

const header = /^\s*-----BEGIN AGE ENCRYPTED FILE-----/;
const headerBytesMax = 512;

/** Passes a binary file on unchanged. */
export function withoutArmor(input: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
  let state: "start" | "binary" | "armor" | "end" = "start";
  let pending = "";
  const decode = (output: TransformStreamDefaultController<Uint8Array>): void => {
    if (state === "start") {
      state = header.test(pending) ? "armor" : "binary";
      if (state === "binary") return output.enqueue(Buffer.from(pending, "latin1"));
      pending = pending.replace(header, "");
    }
    const footer = pending.indexOf("-");
    if (footer >= 0) state = "end";
    const digits = (footer < 0 ? pending : pending.slice(0, footer)).replace(/\s+/g, "");
    const whole = digits.length - (digits.length % 4);
    if (whole > 0) output.enqueue(Buffer.from(digits.slice(0, whole), "base64"));
    pending = digits.slice(whole);
  };
  return input.pipeThrough(
    new TransformStream<Uint8Array, Uint8Array>({
      transform(chunk, output) {
        if (state === "binary") return output.enqueue(chunk);
        if (state === "end") return;
        pending += Buffer.from(chunk).toString("latin1");
        if (state === "armor" || pending.length >= headerBytesMax) decode(output);
      },
      flush(output) {
        if (state === "start") decode(output);
      },
    }),
  );
}
