/*
 * A Node-API addon that returns the bytes that malloc has handed out and that are not freed. Node.js has no such figure, and
 * resident memory hides a native leak until it has used up the allocator's free space. Needs glibc 2.33.
 *
 * In LD_PRELOAD, it also replaces C++'s new[] and delete[] to count the large arrays among these bytes. Node.js allocates the
 * buffers of TLS sockets that way, and reports their size nowhere.
 */
#include <malloc.h>
#include <stdatomic.h>
#include <stdlib.h>

/* The buffer for one TLS record. */
constexpr size_t large_array_bytes_min = 16384;

static atomic_size_t large_array_bytes;
static atomic_bool is_preloaded;

static size_t counted_bytes(void *array) {
  size_t bytes = malloc_usable_size(array);
  return bytes >= large_array_bytes_min ? bytes : 0;
}

/* libstdc++'s sized and non-throwing variants call these two. */
void *new_array(size_t bytes) __asm__("_Znam");
void delete_array(void *array) __asm__("_ZdaPv");

void *new_array(size_t bytes) {
  void *array = malloc(bytes);
  if (array == nullptr) abort();
  large_array_bytes += counted_bytes(array);
  is_preloaded = true;
  return array;
}

void delete_array(void *array) {
  large_array_bytes -= counted_bytes(array);
  free(array);
}

/* Node-API's handles are opaque pointers. Declaring the functions here avoids a dependency on Node.js's headers. */
typedef void *handle;
int napi_create_double(handle env, double value, handle *result);
int napi_create_function(handle env, const char *name, size_t length, handle (*call)(handle, handle), void *data, handle *result);
int napi_set_named_property(handle env, handle object, const char *name, handle value);
int napi_throw_error(handle env, const char *code, const char *message);

static handle number(handle env, size_t value) {
  handle result = nullptr;
  napi_create_double(env, (double)value, &result);
  return result;
}

static handle in_use(handle env, handle) {
  struct mallinfo2 info = mallinfo2();
  return number(env, info.uordblks + info.hblkhd);
}

static handle in_large_arrays(handle env, handle) {
  return number(env, large_array_bytes);
}

static void export_function(handle env, handle exports, const char *name, handle (*call)(handle, handle)) {
  handle function = nullptr;
  napi_create_function(env, nullptr, 0, call, nullptr, &function);
  napi_set_named_property(env, exports, name, function);
}

handle napi_register_module_v1(handle env, handle exports) {
  if (!is_preloaded) napi_throw_error(env, nullptr, "the soak needs LD_PRELOAD, and a Node.js that links libstdc++ dynamically");
  export_function(env, exports, "inUse", in_use);
  export_function(env, exports, "inLargeArrays", in_large_arrays);
  return exports;
}
