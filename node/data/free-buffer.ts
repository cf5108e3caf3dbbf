// Frees the buffers of a transfer early. Node.js allocates one for every chunk of a response. If they
// are left to the garbage collector, it marks the daemon's entire heap after every 40 MiB, which
// takes about as much CPU time as the transfer itself.

/** Empties a buffer that is no longer used. A slice of a larger allocation is left unchanged. */
export function freeBuffer({ buffer, byteLength }: Uint8Array): void {
  if (buffer instanceof ArrayBuffer && byteLength > 0 && byteLength === buffer.byteLength) {
    buffer.transfer(0)
  }
}
