// Frees the buffers of a fast stream with minor garbage collections.
//
// Copying bytes allocates few JavaScript objects, so V8 rarely collects the young generation. The
// dead buffers add up until they force a full collection, about once per 10 MiB of a session, which
// doubles its CPU time.

type Collect = (options: { readonly type: 'minor' }) => void

/** Each byte is copied about four times, and V8 starts a full collection at 32 MiB or more. */
const intervalBytes = 4 * 1024 * 1024

let collect: Collect | undefined
let pendingBytes = 0

/** Records that a stream has passed on this many bytes. */
export function noteTransientBytes(bytes: number): void {
  pendingBytes += bytes
  if (pendingBytes < intervalBytes) return
  pendingBytes = 0
  if (!collect) {
    // The modules are loaded late, because most commands never need them.
    const { setFlagsFromString } = process.getBuiltinModule('node:v8')
    const { runInNewContext } = process.getBuiltinModule('node:vm')
    // The flag affects only new contexts, so this program's globals stay unchanged.
    setFlagsFromString('--expose-gc')
    collect = runInNewContext('gc') as Collect
  }
  collect({ type: 'minor' })
}
