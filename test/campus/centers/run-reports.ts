// Records each run of a job at any site. The script reports its start and end to the test over TCP,
// which is evidence that does not depend on the copy-back.

import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { createInterface } from 'node:readline'
import type { Context } from '../../harness.ts'
import type { Campus } from '../campus.ts'
import { relayPorts } from '../relay.ts'

export interface ReportedRun {
  /** The job's name. */
  readonly name: string
  /** The host's name, or `home`. */
  readonly site: string
  hasEnded: boolean
  /** Lets the script continue. */
  release(): void
}

export interface RunReports {
  /** Writes two lines to NAME.out, and appends the job's ID and the file `input` to NAME.result. */
  readonly script: string
  /** In the order of their starts. */
  readonly runs: readonly ReportedRun[]
}

/** A held run waits for `release`. */
export async function recordRuns(
  ctx: Context,
  campus: Campus,
  isHeld: (index: number) => boolean = () => false,
): Promise<RunReports> {
  const runs: ReportedRun[] = []
  const server = createServer((socket) => {
    // A broken connection leaves a run without an end, which fails the test.
    const lines = createInterface(socket).on('error', () => undefined)
    lines.once('line', (line) => {
      const [name = '', site = ''] = line.split(' ')
      const run = { name, site, hasEnded: false, release: () => void socket.write('\n') }
      lines.once('line', () => (run.hasEnded = true))
      if (!isHeld(runs.push(run) - 1)) run.release()
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  ctx.after(() => void server.close())
  const { port } = server.address() as AddressInfo
  for (const { id } of campus.sites) await relayPorts(ctx, campus.network.within(id), [`${port}`])
  return { script: script(port), runs }
}

const script = (port: number): string => `#!/bin/bash
#SBATCH -p main,grid -A chem -t 30 --mem 100M -o %x.out
set -e
name=$SLURM_JOB_NAME
echo "first line of $name"
exec 3<>/dev/tcp/127.0.0.1/${port}
echo "$name \${GRIDNODE_SITE:-home}" >&3
read -r -u 3
echo "$SLURM_JOB_ID $(cat input)" >>"$name.result"
echo "last line of $name"
echo end >&3
`
