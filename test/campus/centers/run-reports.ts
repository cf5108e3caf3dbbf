// Records each run of a job at any site. The script reports its start and end to the test through a pipe
// in /run, which is evidence that does not depend on the copy-back. A host would refuse a connection.

import { constants, openSync, writeFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { createInterface } from 'node:readline'
import type { Context } from '../../harness.ts'
import type { Campus } from '../campus.ts'

const directory = '/run/reports'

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
  const byToken = new Map<string, ReportedRun>()
  for (const root of campus.sites.map((one) => one.user('root'))) {
    await root.run(
      `rm -rf ${directory}; mkdir -m 755 ${directory}; mkfifo -m 666 ${directory}/pipe`,
    )
    const fd = openSync(root.path(`${directory}/pipe`), constants.O_RDWR | constants.O_NONBLOCK)
    const pipe = new Socket({ fd, writable: false })
    ctx.after(() => void pipe.destroy())
    createInterface(pipe).on('line', (line) => {
      const [token = '', name = '', site = ''] = line.split(' ')
      const known = byToken.get(token)
      if (known) return void (known.hasEnded = true)
      const release = () => writeFileSync(root.path(`${directory}/${token}`), '')
      const run = { name, site, hasEnded: false, release }
      byToken.set(token, run)
      if (!isHeld(runs.push(run) - 1)) release()
    })
  }
  return { script, runs }
}

const script = `#!/bin/bash
#SBATCH -p main,grid -A chem -t 30 --mem 100M -o %x.out
set -e
name=$SLURM_JOB_NAME
echo "first line of $name"
read -r run </proc/sys/kernel/random/uuid
echo "$run $name \${GRIDNODE_SITE:-home}" >${directory}/pipe
until [ -e "${directory}/$run" ]; do sleep 0.05; done
echo "$SLURM_JOB_ID $(cat input)" >>"$name.result"
echo "last line of $name"
echo "$run" >${directory}/pipe
`
