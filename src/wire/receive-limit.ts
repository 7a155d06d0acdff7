/**
 * The most that batching may put into one response. gRPC clients other than etcd's Go client reject messages above 4 MiB by
 * default; the margin is for the response's other fields.
 */
export const batchedBytesMax = 4 * 1024 * 1024 - 1024;
