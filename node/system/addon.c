// The Node-API addon of addon.ts: SHA-256 (FIPS 180-4) of several buffers at once, and a few calls of libc.
// It declares what it uses of Node's stable ABI, so that it compiles without Node's headers.

#include <fcntl.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/xattr.h>

typedef void *Env, *Value, *Handle;
int napi_get_cb_info(Env, Handle info, size_t *count, Value *arguments, Value *self, void **data);
int napi_get_buffer_info(Env, Value, void **data, size_t *length);
int napi_get_value_int32(Env, Value, int32_t *);
int napi_get_value_bigint_int64(Env, Value, int64_t *, bool *is_lossless);
int napi_get_boolean(Env, bool, Value *);
int napi_create_int32(Env, int32_t, Value *);
int napi_create_int64(Env, int64_t, Value *);
int napi_create_string_utf8(Env, const char *, size_t, Value *);
int napi_create_buffer_copy(Env, size_t, const void *, void **, Value *);
int napi_create_function(Env, const char *, size_t, Value (*)(Env, Handle), void *, Value *);
int napi_set_named_property(Env, Value, const char *, Value);
int napi_create_reference(Env, Value, uint32_t, Handle *);
int napi_delete_reference(Env, Handle);
int napi_create_promise(Env, Handle *, Value *);
int napi_resolve_deferred(Env, Handle, Value);
int napi_create_async_work(Env, Value, Value, void (*)(Env, void *), void (*)(Env, int, void *),
                           void *, Handle *);
int napi_queue_async_work(Env, Handle);
int napi_delete_async_work(Env, Handle);
int napi_throw_error(Env, const char *code, const char *message);
// Node exports its OpenSSL to addons.
unsigned char *SHA256(const unsigned char *, size_t, unsigned char *);

enum { LANES = 8, BLOCK = 64, DIGEST = 32 };

// All buffers have the same length.
typedef struct {
  size_t count, length;
  void *data[LANES];
  uint8_t digests[LANES][DIGEST];
  Handle references[LANES], deferred, work;
} Batch;

#ifdef __x86_64__
#include <cpuid.h>
#include <immintrin.h>

// One word of each buffer.
typedef uint32_t Words __attribute__((vector_size(4 * LANES)));

static const uint32_t initial[8] = {
  0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19,
};
static const uint32_t constants[64] = {
  0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
  0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
  0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
  0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
  0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
  0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
  0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
  0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
};

#define INLINE static inline __attribute__((always_inline, target("avx2")))
#define UNROLLED _Pragma("GCC unroll 16")
#define ROTATE(x, n) ((x) >> (n) | (x) << (32 - (n)))

// Transposes four big-endian words of each buffer.
INLINE void load(Words *words, const uint8_t *const *data, size_t at) {
  const __m256i order = _mm256_broadcastsi128_si256(
      _mm_setr_epi8(3, 2, 1, 0, 7, 6, 5, 4, 11, 10, 9, 8, 15, 14, 13, 12));
  __m256i rows[4];
  UNROLLED for (int i = 0; i < 4; i++) {
    __m256i low = _mm256_castsi128_si256(_mm_loadu_si128((const void *)(data[i] + at)));
    __m128i high = _mm_loadu_si128((const void *)(data[i + 4] + at));
    rows[i] = _mm256_shuffle_epi8(_mm256_inserti128_si256(low, high, 1), order);
  }
  __m256i a = _mm256_unpacklo_epi32(rows[0], rows[1]), b = _mm256_unpacklo_epi32(rows[2], rows[3]);
  __m256i c = _mm256_unpackhi_epi32(rows[0], rows[1]), d = _mm256_unpackhi_epi32(rows[2], rows[3]);
  words[0] = (Words)_mm256_unpacklo_epi64(a, b), words[1] = (Words)_mm256_unpackhi_epi64(a, b);
  words[2] = (Words)_mm256_unpacklo_epi64(c, d), words[3] = (Words)_mm256_unpackhi_epi64(c, d);
}

INLINE void compress(Words *state, Words *w) {
  Words a = state[0], b = state[1], c = state[2], d = state[3];
  Words e = state[4], f = state[5], g = state[6], h = state[7];
  for (int round = 0;; round += 16) {
    UNROLLED for (int i = 0; i < 16; i++) {
      Words first = h + constants[round + i] + w[i] + (g ^ (e & (f ^ g))) +
                    (ROTATE(e, 6) ^ ROTATE(e, 11) ^ ROTATE(e, 25));
      Words second = (ROTATE(a, 2) ^ ROTATE(a, 13) ^ ROTATE(a, 22)) + ((a & b) | (c & (a | b)));
      h = g, g = f, f = e, e = d + first, d = c, c = b, b = a, a = first + second;
    }
    if (round == 48) break;
    UNROLLED for (int i = 0; i < 16; i++) {
      Words x = w[(i + 1) % 16], y = w[(i + 14) % 16];
      w[i] += w[(i + 9) % 16] + (ROTATE(x, 7) ^ ROTATE(x, 18) ^ x >> 3) +
              (ROTATE(y, 17) ^ ROTATE(y, 19) ^ y >> 10);
    }
  }
  state[0] += a, state[1] += b, state[2] += c, state[3] += d;
  state[4] += e, state[5] += f, state[6] += g, state[7] += h;
}

// The length is a multiple of BLOCK, so the padding is a block of its own.
INLINE void hash_lanes(Batch *batch) {
  const uint8_t *data[LANES];
  Words state[8];
  for (size_t lane = 0; lane < LANES; lane++) data[lane] = batch->data[lane % batch->count];
  for (int i = 0; i < 8; i++) state[i] = (Words){0} + initial[i];
  for (size_t at = 0; at <= batch->length; at += BLOCK) {
    Words w[16];
    if (at < batch->length) {
      UNROLLED for (int i = 0; i < 16; i += 4) load(w + i, data, at + 4 * i);
      UNROLLED for (int lane = 0; lane < LANES; lane++) __builtin_prefetch(data[lane] + at + 2 * BLOCK);
    } else {
      const uint32_t padding[16] = {0x80000000, [14] = at >> 29, at << 3};
      UNROLLED for (int i = 0; i < 16; i++) w[i] = (Words){0} + padding[i];
    }
    compress(state, w);
  }
  for (int lane = 0; lane < LANES; lane++)
    for (int i = 0; i < DIGEST; i++) batch->digests[lane][i] = state[i / 4][lane] >> (24 - i % 4 * 8);
}

__attribute__((target("avx2"))) static void hash_avx2(Batch *batch) { hash_lanes(batch); }
__attribute__((target("avx512vl"))) static void hash_avx512(Batch *batch) { hash_lanes(batch); }

// Returns 0 if it is faster to hash the buffers one by one.
static int hash_together(Batch *batch) {
  if (batch->length % BLOCK != 0) return 0;
  if (batch->count >= 2 && __builtin_cpu_supports("avx512vl")) return hash_avx512(batch), 1;
  if (batch->count >= 4 && __builtin_cpu_supports("avx2")) return hash_avx2(batch), 1;
  return 0;
}

// The SHA extensions are as fast with a single buffer.
static int useful_lanes(void) {
  unsigned a, b = 0, c, d;
  __get_cpuid_count(7, 0, &a, &b, &c, &d);
  return __builtin_cpu_supports("avx2") && !(b & bit_SHA) ? LANES : 1;
}
#else
#define hash_together(batch) 0
#define useful_lanes() 1
#endif

// These calls fail only if memory is exhausted.
#define MUST(call) ((call) == 0 ? (void)0 : abort())

static void execute(Env env, void *data) {
  Batch *batch = data;
  if (hash_together(batch)) return;
  for (size_t i = 0; i < batch->count; i++)
    MUST(!SHA256(batch->data[i], batch->length, batch->digests[i]));
}

static void complete(Env env, int status, void *data) {
  Batch *batch = data;
  Value digests;
  // A thread that is exiting accepts no result.
  if (status == 0 && !napi_create_buffer_copy(env, batch->count * DIGEST, batch->digests, NULL, &digests))
    napi_resolve_deferred(env, batch->deferred, digests);
  for (size_t i = 0; i < batch->count; i++) napi_delete_reference(env, batch->references[i]);
  napi_delete_async_work(env, batch->work);
  free(batch);
}

static Value sha256(Env env, Handle info) {
  Value buffers[LANES], name, promise;
  Batch given = {.count = LANES};
  MUST(napi_get_cb_info(env, info, &given.count, buffers, NULL, NULL));
  for (size_t i = 0, length; i < given.count; given.length = length, i++) {
    if (i == LANES || napi_get_buffer_info(env, buffers[i], &given.data[i], &length) ||
        (i > 0 && length != given.length))
      return napi_throw_error(env, NULL, "expected at most 8 buffers of the same length"), NULL;
  }
  if (napi_create_promise(env, &given.deferred, &promise)) return NULL;
  Batch *batch = malloc(sizeof *batch);
  MUST(!batch);
  *batch = given;
  for (size_t i = 0; i < batch->count; i++)
    MUST(napi_create_reference(env, buffers[i], 1, &batch->references[i]));
  MUST(napi_create_string_utf8(env, "sha256", SIZE_MAX, &name));
  MUST(napi_create_async_work(env, NULL, name, execute, complete, batch, &batch->work));
  MUST(napi_queue_async_work(env, batch->work));
  return promise;
}

static Value duplicate(Env env, Handle info) {
  Value value;
  int32_t fd;
  MUST(napi_get_cb_info(env, info, &(size_t){1}, &value, NULL, NULL));
  if (napi_get_value_int32(env, value, &fd)) fd = -1;
  MUST(napi_create_int32(env, fcntl(fd, F_DUPFD_CLOEXEC, 3), &value));
  return value;
}

static Value peer_user(Env env, Handle info) {
  Value value;
  int32_t fd;
  struct { int32_t pid; uint32_t user, group; } peer;
  MUST(napi_get_cb_info(env, info, &(size_t){1}, &value, NULL, NULL));
  bool is_known = !napi_get_value_int32(env, value, &fd) &&
                  !getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer});
  MUST(napi_create_int64(env, is_known ? (int64_t)peer.user : -1, &value));
  return value;
}

typedef struct {
  struct timespec times[2];
  int32_t fd, flags;
  bool is_set;
  Handle deferred, work;
  // Empty for a descriptor.
  char path[];
} Touch;

static void touch(Env env, void *data) {
  Touch *call = data;
  call->is_set = !(*call->path ? utimensat(AT_FDCWD, call->path, call->times, call->flags) : futimens(call->fd, call->times));
}

static void complete_touch(Env env, int status, void *data) {
  Touch *call = data;
  Value result;
  if (!napi_get_boolean(env, call->is_set, &result)) napi_resolve_deferred(env, call->deferred, result);
  napi_delete_async_work(env, call->work);
  free(call);
}

static Value set_times(Env env, Handle info) {
  Value given[4], name, result = NULL;
  void *path = "";
  size_t length = 0;
  int32_t fd = -1, flags = 0;
  MUST(napi_get_cb_info(env, info, &(size_t){4}, given, NULL, NULL));
  if (napi_get_value_int32(env, given[0], &fd)) napi_get_buffer_info(env, given[0], &path, &length);
  napi_get_value_int32(env, given[3], &flags);
  Touch *call = calloc(1, sizeof *call + length + 1);
  MUST(!call);
  call->fd = fd;
  call->flags = flags & 2 ? AT_SYMLINK_NOFOLLOW : 0;
  bool is_async = flags & 1;
  if (length) memcpy(call->path, path, length);
  bool is_valid = strlen(call->path) == length;
  for (int i = 0; i < 2; i++) {
    int64_t ns = 0;
    bool is_lossless = false;
    is_valid &= !napi_get_value_bigint_int64(env, given[1 + i], &ns, &is_lossless) && is_lossless;
    call->times[i] = (struct timespec){ns / 1000000000, ns % 1000000000};
  }
  if (is_valid && is_async && !napi_create_promise(env, &call->deferred, &result)) {
    MUST(napi_create_string_utf8(env, "setTimes", SIZE_MAX, &name));
    MUST(napi_create_async_work(env, NULL, name, touch, complete_touch, call, &call->work));
    MUST(napi_queue_async_work(env, call->work));
    return result;
  }
  if (is_valid && !is_async) touch(env, call);
  napi_get_boolean(env, call->is_set, &result);
  free(call);
  return result;
}

static Value list_attributes(Env env, Handle info) {
  char names[1 << 16], *path;
  size_t length;
  Value value;
  MUST(napi_get_cb_info(env, info, &(size_t){1}, &value, NULL, NULL));
  bool is_path = !napi_get_buffer_info(env, value, (void **)&path, &length) && length && !path[length - 1];
  ssize_t size = is_path ? listxattr(path, names, sizeof names) : 0;
  MUST(napi_create_buffer_copy(env, size < 0 ? 0 : size, names, NULL, &value));
  return value;
}

static Value read_attribute(Env env, Handle info) {
  char bytes[1 << 16], *path;
  size_t length;
  Value value;
  MUST(napi_get_cb_info(env, info, &(size_t){1}, &value, NULL, NULL));
  bool is_valid = !napi_get_buffer_info(env, value, (void **)&path, &length) && length && !path[length - 1] &&
                  strlen(path) + 1 < length;
  ssize_t size = is_valid ? getxattr(path, path + strlen(path) + 1, bytes, sizeof bytes) : 0;
  MUST(napi_create_buffer_copy(env, size < 0 ? 0 : size, bytes, NULL, &value));
  return value;
}

static Value write_attribute(Env env, Handle info) {
  char *path, *name = NULL, *end = NULL;
  size_t length;
  Value value;
  MUST(napi_get_cb_info(env, info, &(size_t){1}, &value, NULL, NULL));
  if (!napi_get_buffer_info(env, value, (void **)&path, &length) && length) name = memchr(path, 0, length);
  if (name) name++, end = memchr(name, 0, path + length - name);
  MUST(napi_get_boolean(env, end && !lsetxattr(path, name, end + 1, path + length - end - 1, 0), &value));
  return value;
}

// Only glibc has them.
__attribute__((weak)) int malloc_trim(size_t), mallopt(int, int);
enum { M_TRIM_THRESHOLD = -1, M_MMAP_THRESHOLD = -3 };

static Value trim(Env env, Handle info) {
  (void)env, (void)info;
  if (!malloc_trim) return NULL;
  // malloc_trim leaves the free end of each thread's arena. Its limit would grow with the largest
  // buffer, to 64 MiB.
  mallopt(M_TRIM_THRESHOLD, 2 << 20);
  mallopt(M_MMAP_THRESHOLD, 4 << 20);
  malloc_trim(0);
  return NULL;
}

Value napi_register_module_v1(Env env, Value exports) {
  Value value;
  MUST(napi_create_function(env, NULL, 0, sha256, NULL, &value));
  MUST(napi_set_named_property(env, exports, "sha256", value));
  MUST(napi_create_function(env, NULL, 0, duplicate, NULL, &value));
  MUST(napi_set_named_property(env, exports, "dup", value));
  MUST(napi_create_function(env, NULL, 0, peer_user, NULL, &value));
  MUST(napi_set_named_property(env, exports, "peerUser", value));
  MUST(napi_create_function(env, NULL, 0, set_times, NULL, &value));
  MUST(napi_set_named_property(env, exports, "setTimes", value));
  MUST(napi_create_function(env, NULL, 0, list_attributes, NULL, &value));
  MUST(napi_set_named_property(env, exports, "listAttributes", value));
  MUST(napi_create_function(env, NULL, 0, read_attribute, NULL, &value));
  MUST(napi_set_named_property(env, exports, "readAttribute", value));
  MUST(napi_create_function(env, NULL, 0, write_attribute, NULL, &value));
  MUST(napi_set_named_property(env, exports, "writeAttribute", value));
  MUST(napi_create_function(env, NULL, 0, trim, NULL, &value));
  MUST(napi_set_named_property(env, exports, "trim", value));
  MUST(napi_create_int32(env, useful_lanes(), &value));
  MUST(napi_set_named_property(env, exports, "lanes", value));
  return exports;
}
