// Joins the two pipes of a process into one stream.

import { Duplex, type Readable, type Writable } from 'node:stream'

/** `Duplex.from` accepts a pair of Node's streams, but its type declares only a pair of web streams. */
export function duplexOf(pair: { readable: Readable; writable: Writable }): Duplex {
  return Duplex.from(pair as unknown as Duplex)
}
