// Measures the time from the submit command to the first line of the script at another site,
// including the auction, the contract, staging and the host's scheduler. The baseline is `sbatch`
// on the same cluster. It runs once with a real Slurm at the host, and once with the embedded
// executor.

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openFederation } from '../e2e/federation.ts'
import { eventually } from '../harness.ts'
import { slurmMissing, startSlurmCluster } from '../real/slurm-cluster.ts'
import { benchContext } from './context.ts'
import { paired, timeFigure, type Figure } from './results.ts'

const rounds = 5
const gridnode = join(import.meta.dirname, '..', '..', 'cli', 'gridnode')

/** Returns fractional milliseconds since 1970, comparable to `date +%s%N` in a script. */
function now(): number {
  return performance.timeOrigin + performance.now()
}

/** Runs `submit`, and returns the seconds until the script's own timestamp. */
async function toFirstLine(stamp: string, submit: () => void): Promise<number> {
  rmSync(stamp, { force: true })
  const begin = now()
  submit()
  await eventually(() => existsSync(stamp) && readFileSync(stamp, 'utf8').trim() !== '', {
    timeoutSeconds: 60,
    what: 'the script has started',
  })
  return (Number(readFileSync(stamp, 'utf8')) / 1e6 - begin) / 1000
}

function command(argv: readonly string[], env: Readonly<Record<string, string>>): void {
  const [program = '', ...args] = argv
  const done = spawnSync(program, args, { env: { ...process.env, ...env }, encoding: 'utf8' })
  if (done.status !== 0) throw new Error(`${program} failed: ${done.stdout}${done.stderr}`)
}

export async function submitFigures(): Promise<Figure[]> {
  if (slurmMissing().length > 0) {
    console.log(`submit: skipped, Slurm is not installed (${slurmMissing().join(', ')})`)
    return []
  }
  const ctx = benchContext()
  try {
    const cluster = await startSlurmCluster(ctx.tmp(), { nodes: [{ name: 'n1', cpus: 8 }] })
    ctx.after(() => cluster.stop())
    const { sites } = await openFederation(ctx, {
      sites: [
        { name: 'home', cores: 1 },
        {
          name: 'slurmhost',
          scheduler: 'slurm',
          set: { 'scheduler.conf': `"${cluster.confPath}"` },
        },
        { name: 'embeddedhost', cores: 8 },
      ],
      set: { 'log.level': '"warn"' },
    })
    const directory = ctx.tmp()
    const stamp = join(directory, 'stamp')
    const script = join(directory, 'job.sh')
    writeFileSync(script, `#!/bin/sh\ndate +%s%N > ${stamp}.new && mv ${stamp}.new ${stamp}\n`)
    const env = { GRIDNODE_USER_KEY: join(directory, 'user.key'), ...cluster.env }
    const through = (site: string) => (): Promise<number> =>
      toFirstLine(stamp, () =>
        command(
          [
            gridnode,
            'submit',
            '--dir',
            sites[0]!.directory,
            '--sites',
            site,
            '--cores',
            '1',
            '--memory',
            '64MiB',
            '--walltime',
            '30s',
            '--budget',
            '100cr',
            script,
          ],
          env,
        ),
      )
    const direct = (): Promise<number> =>
      toFirstLine(stamp, () =>
        command(['sbatch', '--output=/dev/null', '--chdir', directory, script], env),
      )
    return [
      timeFigure(
        'submit to first line, Slurm at another site',
        'sbatch on that cluster',
        await paired(rounds, through('slurmhost'), direct),
      ),
      timeFigure(
        'submit to first line, embedded at another site',
        'sbatch on a cluster',
        await paired(rounds, through('embeddedhost'), direct),
      ),
    ]
  } finally {
    await ctx.end()
  }
}
