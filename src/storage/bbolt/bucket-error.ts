/** An invalid bucket operation, such as a put to a key that is a bucket. Nothing was changed. */
export class BucketError extends Error {
  override readonly name = "BucketError";
}
