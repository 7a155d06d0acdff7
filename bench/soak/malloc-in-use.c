/*
 * A Node-API addon whose export returns the bytes that malloc has handed out and that are not freed. Node.js has no such
 * figure, and resident memory hides a native leak until it has used up the allocator's free space. Needs glibc 2.33.
 */
#include <malloc.h>

/* Node-API's handles are opaque pointers. Declaring the functions here avoids a dependency on Node.js's headers. */
typedef void *handle;
int napi_create_double(handle env, double value, handle *result);
int napi_create_function(handle env, const char *name, size_t length, handle (*call)(handle, handle), void *data, handle *result);

static handle in_use(handle env, handle arguments) {
  struct mallinfo2 info = mallinfo2();
  handle result = NULL;
  napi_create_double(env, (double)(info.uordblks + info.hblkhd), &result);
  return result;
}

handle napi_register_module_v1(handle env, handle exports) {
  handle result = NULL;
  napi_create_function(env, NULL, 0, in_use, NULL, &result);
  return result;
}
