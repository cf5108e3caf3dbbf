// Measures what a directory costs a batch job that starts at its idle home, with the settings of
// `init`: the time of `sbatch` beside many files, and the bytes written beside a large one. The
// federation has a second site, so the job is free to leave.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { formatBytes } from '../../../protocol/base/units.ts'
import { run } from '../../e2e/command.ts'
import type { Site } from '../../e2e/site.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { slurmBin, slurmMissing, startSlurmCluster } from '../../real/slurm-cluster.ts'
import { median, paired, seconds, timeFigure, type Figure } from '../results.ts'
import { command, openSites, timeoutMs } from './sites.ts'

const rounds = 7
const files = 20_000
const mebibytes = 200
const sbatch = "sbatch --mem=64M --time=1 --wrap 'echo hi'"

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const [empty, many, large] = [ctx.tmp(), ctx.tmp(), ctx.tmp()]
  for (let file = 0; file < files; file++) writeFileSync(join(many, `f${file}`), `${file}\n`)
  await run('sh', ['-c', `head -c ${mebibytes}M /dev/urandom >data`], { cwd: large })
  const measure = async (
    name: string,
    options: readonly string[],
    variables: Readonly<Record<string, string>> = {},
  ): Promise<Figure[]> => {
    const [site] = await openSites(ctx, program, [
      { name: 'home.example', options },
      { name: 'other.example' },
    ])
    const [compat, home] = [join(ctx.tmp(), 'bin'), ctx.tmp()]
    await command(site!, home, ['compat', compat])
    const env = {
      ...variables,
      HOME: home,
      GRIDNODE_DIR: site!.directory,
      PATH: [compat, ...(name === 'Slurm' ? [slurmBin] : []), process.env['PATH']].join(':'),
    }
    const shell = async (cwd: string, script: string): Promise<string> => {
      const { code, out, err } = await run('sh', ['-ec', script], { env, cwd, timeoutMs })
      assert.equal(code, 0, err)
      return out
    }
    const submitIn = (cwd: string) => async (): Promise<number> => {
      const duration = await seconds(async () => {
        await shell(cwd, sbatch)
      })
      await eventually(async () => (await shell(cwd, 'squeue --noheader')) === '')
      return duration
    }
    const writtenIn = (cwd: string) => async (): Promise<number> => {
      const before = daemonBytes(site!)
      const own = await shell(cwd, `${sbatch} --wait >/dev/null; cat /proc/$$/io`)
      return writtenBytes(own) + daemonBytes(site!) - before
    }
    // The first command creates and proves the user's key.
    await submitIn(empty)()
    const times = await paired(rounds, submitIn(many), submitIn(empty))
    const written = await paired(3, writtenIn(large), writtenIn(empty))
    const [ours, peer] = [
      median(written.map((one) => one.ours)),
      median(written.map((one) => one.peer)),
    ]
    return [
      timeFigure(`${name}: sbatch beside ${files} files (goal: 0.67)`, 'an empty directory', times),
      {
        name: `${name}: written beside a file of ${mebibytes} MiB (goal: under 1 MiB)`,
        ours: formatBytes(ours),
        peerName: 'an empty directory',
        peer: formatBytes(peer),
        ratio: (peer / ours).toFixed(2),
      },
    ]
  }
  const embedded = await measure('embedded', [])
  if (slurmMissing().length > 0) {
    console.log(`at-home: Slurm is skipped, it is not installed (${slurmMissing().join(', ')})`)
    return embedded
  }
  const cluster = await startSlurmCluster(ctx.tmp(), { nodes: [{ name: 'n1', cpus: 8 }] })
  ctx.after(() => cluster.stop())
  const settings = [`scheduler.conf="${cluster.confPath}"`, `scheduler.bin="${slurmBin}"`]
  const options = ['--scheduler', 'slurm', ...settings.flatMap((setting) => ['--set', setting])]
  return [...embedded, ...(await measure('Slurm', options, cluster.env))]
}

function daemonBytes(site: Site): number {
  return writtenBytes(readFileSync(`/proc/${site.pid()}/io`, 'utf8'))
}

/** Counts what a process and its finished children have written to files, pipes and sockets. */
function writtenBytes(io: string): number {
  return Number(/^wchar: (\d+)$/m.exec(io)![1])
}
