// Queries and jobs for the tests and the benchmark of relays.

import type { PeerRow } from '../../../protocol/api/jobs.ts'
import type { DaemonInfo } from '../../../protocol/api/jobs.ts'
import { eventually } from '../../harness.ts'
import type { Site } from '../site.ts'

export async function peerOf(site: Site, peer: Site): Promise<PeerRow | undefined> {
  return (await site.client.get<PeerRow[]>('/v1/peers')).find((row) => row.site === peer.name)
}

export async function counterOf(site: Site, name: string): Promise<number> {
  return (await site.client.get<DaemonInfo>('/v1/info')).counters[name] ?? 0
}

/** Waits until `site` is linked to `peer` through a relay, and returns the relay's name. */
export function relayBetween(site: Site, peer: Site): Promise<string> {
  return eventually(async () => (await peerOf(site, peer))?.via, {
    what: `${site.name} reaches ${peer.name} through a relay`,
    unless: site.crash,
  })
}

/** The arguments of `submit` for a job whose file `result` is created at once and has no repeated chunk. */
export function largeResultJob(mebibytes: number): string[] {
  const mark = 'dd if=/dev/urandom of=result bs=32 count=1 conv=notrunc status=none'
  const marks = `for i in $(seq 0 4 ${mebibytes - 1}); do ${mark} seek=$((i * 32768)); done`
  return ['--out', 'result', '--', 'sh', '-c', `truncate -s ${mebibytes}M result; ${marks}`]
}
