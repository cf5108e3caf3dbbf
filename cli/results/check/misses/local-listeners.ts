// [OUTSIDE-1] Determines whether a socket that a task did not find on its node exists on this machine.

import { existsSync, readFileSync } from 'node:fs'

const listening = '0A'

/** @param peer `ADDRESS:PORT`, or `@NAME` for an abstract socket */
export function listensHere(peer: string): boolean {
  if (peer.startsWith('@')) return rowsOf('unix').some((row) => row.slice(7).join(' ') === peer)
  const port = portOf(peer)
  return [...rowsOf('tcp'), ...rowsOf('tcp6')].some(
    ([, local = '', , state]) =>
      state === listening && Number.parseInt(local.slice(local.indexOf(':') + 1), 16) === port,
  )
}

/** Only root listens on such a port, so the other nodes of a cluster may have the service too, as with sshd. */
export function isSystemService(peer: string): boolean {
  return !peer.includes('@') && portOf(peer) < 1024
}

function portOf(peer: string): number {
  return Number(peer.slice(peer.lastIndexOf(':') + 1))
}

function rowsOf(table: string): string[][] {
  const path = `/proc/net/${table}`
  const lines = existsSync(path) ? readFileSync(path, 'utf8').split('\n') : []
  return lines.map((line) => line.trim().split(/ +/))
}
