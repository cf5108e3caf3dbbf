// Measures the first and later starts of a job with a conda environment of about 450 MiB at another
// site, against conda-pack with scp, and against a job without an environment. A start is the time
// from the submit command to the first line of the script. It requires micromamba and conda-forge.

import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { run } from '../../e2e/command.ts'
import type { Site } from '../../e2e/site.ts'
import { assert, type Context } from '../../harness.ts'
import { createPrefix, sciencePackages } from '../../outside/campus/conda.ts'
import { openLine, receivedBytes, type Line } from '../../wan/line.ts'
import { seconds, timeFigure, type Figure } from '../results.ts'
import { command, openSites } from './sites.ts'
import { openSsh } from './ssh.ts'

const laterRounds = 5
const mebibyte = 2 ** 20

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const HOME = ctx.tmp()
  const [prefix, folder] = [join(HOME, 'envs/science'), join(HOME, 'work')]
  await createPrefix(ctx, { path: prefix }, sciencePackages)
  const [size] = execFileSync('du', ['-sm', prefix], { encoding: 'utf8' }).split('\t')
  mkdirSync(folder)
  const header = '#!/bin/sh\ndate +%s%3N\n'
  writeFileSync(join(folder, 'plain.sh'), `${header}echo done\n`)
  const python = `${prefix}/bin/python -c 'import sklearn; print("done")'`
  writeFileSync(join(folder, 'conda.sh'), `${header}${python}\n`)

  const line = await openLine(ctx, { roundTripMs: 10, megabitsPerSecond: 1_000 })
  const packed = await condaPackSeconds(ctx, line, prefix)
  const [home, host] = (await openSites(ctx, program, [
    { name: 'home.example', at: line.ends[0] },
    { name: 'host.example', at: line.ends[1] },
  ])) as [Site, Site]
  const start = async (script: string) => {
    execFileSync('sync')
    const [before, beginMs] = [receivedBytes(host.pid()), Date.now()]
    const submit = ['submit', '--quiet', '--sites', host.name, '--walltime', '5m', script]
    const job = (await command(home, folder, submit, { HOME })).trim()
    const submission = (Date.now() - beginMs) / 1_000
    await command(home, folder, ['logs', '--follow', job])
    const [startMs, last] = (await command(home, folder, ['logs', job])).split('\n')
    assert.equal(last, 'done')
    const started = (Number(startMs) - beginMs) / 1_000
    return { submission, started, bytes: receivedBytes(host.pid()) - before }
  }
  // A site's first job also reads the login environment.
  await start('plain.sh')
  const first = await start('conda.sh')
  // Both sites are on one machine, so the job could also succeed with the original.
  assert.ok(first.bytes > 50 * mebibyte, 'the environment was not sent')
  const later: Record<'ours' | 'peer', typeof first>[] = []
  for (let round = 0; round < laterRounds; round++) {
    later.push({ ours: await start('conda.sh'), peer: await start('plain.sh') })
  }
  console.log(
    `environment: ${size} MiB; the first job was submitted in ${first.submission} s and sent ` +
      `${Math.round(first.bytes / mebibyte)} MiB, the second ${later[0]!.ours.bytes} bytes; ` +
      `load average ${loadavg()[0]!.toFixed(1)}`,
  )
  const firstAgainst = (name: string, peer: number): Figure =>
    timeFigure('first start (goal: 15 s plus the transfer)', name, [{ ours: first.started, peer }])
  const laterAgainstPlain = (name: string, part: 'submission' | 'started'): Figure =>
    timeFigure(
      name,
      'no environment',
      later.map(({ ours, peer }) => ({ ours: ours[part], peer: peer[part] })),
    )
  return [
    firstAgainst('conda-pack, scp, conda-unpack', packed['tar.gz']),
    firstAgainst('the same without compression', packed.tar),
    laterAgainstPlain('later submission (goal: 1 s more)', 'submission'),
    laterAgainstPlain('later start', 'started'),
  ]
}

/** Returns the time until the environment is usable at the other end, by archive format. */
async function condaPackSeconds(ctx: Context, line: Line, prefix: string) {
  const folder = ctx.tmp()
  await createPrefix(ctx, { path: join(folder, 'tool') }, ['python=3.12', 'conda-pack'])
  const ssh = await openSsh(ctx, line)
  const measure = (format: string): Promise<number> => {
    const [archive, target] = [join(folder, `packed.${format}`), join(folder, format)]
    execFileSync('sync')
    return seconds(async () => {
      const args = ['-q', '-j', '-1', '-p', prefix, '-o', archive]
      const { code, err } = await run(join(folder, 'tool/bin/conda-pack'), args)
      assert.equal(code, 0, err)
      await ssh.copy(archive, `${archive}.copy`)
      await ssh.run(
        `mkdir ${target} && cd ${target} && tar -xf ${archive}.copy && bin/python bin/conda-unpack`,
      )
    })
  }
  return { 'tar.gz': await measure('tar.gz'), tar: await measure('tar') }
}
